// A client for one table of dynalite, by plain HTTP. It knows nothing of quorum-level.

/**
 * dynalite requires a signature, but does not check it.
 * @param {number} port
 * @param {string} action
 * @param {object} input
 */
export async function call (port, action, input = {}) {
  const response = await fetch(`http://127.0.0.1:${port}`, {
    method: 'POST',
    headers: {
      'content-type': 'application/x-amz-json-1.0',
      'x-amz-target': `DynamoDB_20120810.${action}`,
      'x-amz-date': '20260101T000000Z',
      authorization: 'AWS4-HMAC-SHA256 Credential=none, SignedHeaders=host, Signature=none'
    },
    body: JSON.stringify({ TableName: 'items', ...input }),
    signal: AbortSignal.timeout(30_000)
  })
  if (!response.ok) throw new Error(`${action}: ${await response.text()}`)
  return await response.json()
}

/** @param {number} port */
export function createTable (port) {
  return call(port, 'CreateTable', {
    BillingMode: 'PAY_PER_REQUEST',
    KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
    AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }]
  })
}

/**
 * @param {number} port
 * @param {string} id
 */
export function putItem (port, id) {
  return call(port, 'PutItem', { Item: { id: { S: id } } })
}

/** @param {number} port */
export async function storedIds (port) {
  const ids = new Set()
  let page
  do {
    page = await call(port, 'Scan', { ExclusiveStartKey: page?.LastEvaluatedKey })
    for (const { id } of page.Items) ids.add(id.S)
  } while (page.LastEvaluatedKey !== undefined)
  return ids
}
