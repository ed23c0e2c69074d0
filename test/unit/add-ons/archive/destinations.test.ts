/** What a text or options stand for. Nothing here connects: host names are only compared. */
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import test from 'tape'
import { folderOf } from '../../../../lib/add-ons/folders/folder.ts'
import { s3 } from '../../../../lib/add-ons/archive/index.ts'
import { bucketUrl, keyPrefixOf } from '../../../../lib/add-ons/folders/s3-address.ts'
import { bucketOptionsOf } from '../../../../lib/add-ons/folders/s3-url.ts'

const timeout = 30_000
const endpoint = 'http://127.0.0.1:9'
const env = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'key', AWS_ENDPOINT_URL: endpoint, AWS_EC2_METADATA_DISABLED: 'true' }
const credentials = { accessKeyId: 'id', secretAccessKey: 'key' }

test('the URL of a bucket', { timeout }, async (t) => {
  for (const [address, url] of [
    [{ bucket: 'shop' }, 'https://shop.s3.us-east-1.amazonaws.com/'],
    [{ bucket: 'shop.example', region: 'eu-west-1' }, 'https://s3.eu-west-1.amazonaws.com/shop.example/'],
    [{ bucket: 'shop', region: 'cn-north-1' }, 'https://shop.s3.cn-north-1.amazonaws.com.cn/'],
    [{ bucket: 'minio', endpoint: 'http://minio.example:9000/s3' }, 'http://minio.example:9000/s3/minio/'],
    [{ bucket: 'shop', endpoint: 'https://s3.example/', addressing: 'virtual' }, 'https://shop.s3.example/'],
    [{ bucket: 'shop', endpoint: 'https://oss-cn-hangzhou.aliyuncs.com' }, 'https://shop.oss-cn-hangzhou.aliyuncs.com/'],
    [{ bucket: 'shop-1', endpoint: 'https://shop-1.cos.ap-beijing.myqcloud.com' }, 'https://shop-1.cos.ap-beijing.myqcloud.com/'],
    [{ bucket: 'shop', endpoint: 'https://cos.ap-beijing.myqcloud.com', addressing: 'path' }, 'https://cos.ap-beijing.myqcloud.com/shop/']
  ] as const) t.equal(bucketUrl(address), url)
  for (const prefix of ['', './', 'a/', './a/', 'a/./b/', 'a/../b/', 'a//b/', 'a//../', '.a/', 'a../']) {
    t.equal(`/${keyPrefixOf(prefix)}`, new URL(prefix, endpoint).pathname, `keys begin as the URLs do: ${prefix}`)
  }
})

test('the options of a bucket', { timeout }, async (t) => {
  for (const bucket of ['Shop-Backup', 'shop_backup']) t.equal(String(s3({ bucket, endpoint, credentials })), `s3://${bucket}/`)
  for (const wrong of [
    { bucket: 'no' }, { bucket: 'a/b/c' }, { prefix: 'shop' }, { prefix: '../other/' }, { credentials: undefined }, { credentials: { accessKeyId: 'id' } },
    { endpoint: 'minio:9000' }, { endpoint: 'http://me:hidden@127.0.0.1' }, { addressing: 'dns' }, { timeoutMs: 0 }
  ]) t.throws(() => s3({ bucket: 'shop', endpoint, credentials, ...wrong } as never), new RegExp(`^TypeError: The option '${Object.keys(wrong)[0]}'(?!.*hidden)`))
})

test('an s3:// URL takes the rest from the standard variables', { timeout }, async (t) => {
  const options = (more: object) => bucketOptionsOf('s3://shop/a/b', { ...env, ...more })
  t.deepEqual(options({ AWS_SESSION_TOKEN: 'token\r', AWS_REGION: '', AWS_DEFAULT_REGION: 'eu-west-1' }), {
    bucket: 'shop', prefix: 'a/b/', endpoint, region: 'eu-west-1', addressing: undefined, credentials: { ...credentials, sessionToken: 'token' }
  })
  t.equal(options({ AWS_REGION: 'a', AWS_DEFAULT_REGION: 'b' }).region, 'a')
  t.equal(options({ AWS_ENDPOINT_URL_S3: `${endpoint}/s3` }).endpoint, `${endpoint}/s3`)
  t.equal(options({ AWS_S3_ADDRESSING_STYLE: 'path' }).addressing, 'path')
  t.throws(() => options({ AWS_ENDPOINT_URL_S3: 'minio:9000' }), /AWS_ENDPOINT_URL_S3 is like https:/)
  t.throws(() => options({ AWS_SECRET_ACCESS_KEY: '' }), /only one of them is set/)
})

test('a folder as people write it', { timeout }, async (t) => {
  for (const [text, folder] of [
    ['s3://shop', 's3://shop/'], [' S3://shop/a/b\r\n', 's3://shop/a/b/'], ['backup', resolve('backup')], [' backup/shop\n', resolve('backup/shop')],
    ['~/backup', join(homedir(), 'backup')], ['~backup', resolve('~backup')], ['a:b', resolve('a:b')], [pathToFileURL('my backup').href, resolve('my backup')]
  ]) t.equal(String(folderOf(text as string, env)), folder)
  for (const [text, cause] of Object.entries({
    'gs://shop': 'storage.googleapis.com',
    'https://me:hidden@s3.example/shop': 'AWS_ENDPOINT_URL',
    'smb://nas/backup': 'mount it',
    's3:/shop/a': 'two slashes',
    's3://id:hidden@shop': 'only a bucket and a prefix',
    's3://shop/my backup': 'prefix',
    's3://': 'name of a bucket',
    '~ann/backup': 'Only ~/',
    ' ': 'empty'
  })) t.throws(() => folderOf(text, env), new RegExp(`^TypeError: (?!.*hidden).*${cause}`), text)

  const directory = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  t.teardown(async () => { await rm(directory, { recursive: true }) })
  await mkdir(join(directory, 'shop '))
  t.equal(String(folderOf(join(directory, 'shop '))), join(directory, 'shop '), 'an archive that has such a name stays where it is')
})
