/** The real etcd, API server, controllers and scheduler of Kubernetes, on the loopback interface. */
import { execFileSync } from 'node:child_process'
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { Agent, request } from 'node:https'
import { delimiter, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import type { Test } from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { defer, tempDirectory } from '../toolkit.ts'
import { Program } from './program.ts'

export interface ControlPlane {
  /** That of kubectl's context. It enforces the Pod Security level `restricted`. */
  readonly namespace: string
  /** For programs that call kubectl. */
  readonly env: NodeJS.ProcessEnv
  /** Rejects with an error that has the HTTP `status`, unless the call succeeds. */
  call<Answer = unknown> (method: string, path: string, body?: object): Promise<Answer>
}

const namespace = 'store'
/** Without the controller of nodes, and without leader election, there is no lease that a slow machine could miss. */
const controllers = ['statefulset', 'disruption', 'serviceaccount', 'persistentvolume-binder', 'pvc-protection']

export async function startControlPlane (t: Test): Promise<ControlPlane> {
  const bin = execFileSync(process.execPath, ['scripts/programs/install-kubernetes.js'], { encoding: 'utf8' }).trim()
  if (bin === '') throw new Error('This test needs Kubernetes: set KUBERNETES_BIN, or install micromamba')
  const home = await tempDirectory(t)
  const [client, peer, server] = (await freePorts(3)).map(port => `127.0.0.1:${port}`) as [string, string, string]
  const token = randomBytes(16).toString('hex')
  const certificate = join(home, 'apiserver.crt')
  const save = (name: string, content: string | Buffer): string => {
    writeFileSync(join(home, name), content)
    return join(home, name)
  }
  const key = save('accounts.key', generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'sec1', format: 'pem' }))
  const kubeconfig = save('kubeconfig', JSON.stringify({
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: 'test', cluster: { server: `https://${server}`, 'certificate-authority': certificate } }],
    users: [{ name: 'test', user: { token } }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'test', namespace } }],
    'current-context': 'test'
  }))
  // Nothing else is inherited, so no proxy, cloud account or other cluster is within reach.
  const env = { PATH: `${bin}${delimiter}${process.env.PATH}`, HOME: home, KUBECONFIG: kubeconfig, GOGC: '400' }

  const programs = new Map<string, Program>()
  function start (name: string, flags: Record<string, string | number | boolean>): void {
    const program = new Program(join(bin, name), Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`), env)
    programs.set(name, program)
    defer(t, () => program.stop())
  }

  const agent = new Agent({ keepAlive: true })
  defer(t, () => { agent.destroy() })
  function checkPrograms (): void {
    for (const [name, { result, output }] of programs) {
      if (result !== null) throw new Error(`${name} has ended with ${result}:\n${output.slice(-3000)}`)
    }
  }
  async function call<Answer> (method: string, path: string, body?: object): Promise<Answer> {
    checkPrograms()
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json'
    const content = body === undefined ? '' : JSON.stringify(body)
    const headers = { authorization: `Bearer ${token}`, 'content-type': type, 'content-length': Buffer.byteLength(content) }
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(`https://${server}${path}`, { method, headers, agent, ca: readFileSync(certificate) }, resolve).on('error', reject).end(content)
    })
    const [answer, status] = [await text(response), response.statusCode ?? 0]
    if (status >= 300) throw Object.assign(new Error(`${method} ${path}: ${answer}`), { status })
    return response.headers['content-type'] === 'application/json' ? JSON.parse(answer) : answer as Answer
  }
  async function until (isUp: () => Promise<boolean>): Promise<void> {
    while (!await isUp().catch(() => false)) {
      checkPrograms()
      await delay(250)
    }
  }

  start('etcd', {
    'data-dir': join(home, 'etcd'),
    'listen-client-urls': `http://${client}`,
    'advertise-client-urls': `http://${client}`,
    'listen-peer-urls': `http://${peer}`,
    'initial-advertise-peer-urls': `http://${peer}`,
    'initial-cluster': `default=http://${peer}`,
    // A request may take five seconds and twice the election timeout.
    'heartbeat-interval': 500,
    'election-timeout': 5000
  })
  await until(async () => (await fetch(`http://${client}/health`)).ok)
  start('kube-apiserver', {
    'etcd-servers': `http://${client}`,
    'etcd-healthcheck-timeout': '1m',
    'etcd-readycheck-timeout': '1m',
    'request-timeout': '5m',
    'bind-address': '127.0.0.1',
    'advertise-address': '127.0.0.1',
    'secure-port': new URL(`https://${server}`).port,
    'cert-dir': home,
    'token-auth-file': save('tokens.csv', `${token},admin,admin,system:masters\n`),
    'anonymous-auth': false,
    'service-account-issuer': `https://${server}`,
    'service-account-key-file': key,
    'service-account-signing-key-file': key,
    // Only numbers in Service objects: nothing dials them.
    'service-cluster-ip-range': '192.0.2.0/24',
    'endpoint-reconciler-type': 'none',
    'enable-priority-and-fairness': false,
    // No controller would take that taint off the nodes.
    'disable-admission-plugins': 'TaintNodesByCondition'
  })
  await until(async () => existsSync(certificate) && await call('GET', '/readyz') === 'ok')
  const shared = { kubeconfig, 'leader-elect': false, 'secure-port': 0 }
  start('kube-scheduler', shared)
  start('kube-controller-manager', {
    ...shared,
    controllers: controllers.join(),
    'pvclaimbinder-sync-period': '2s',
    'flex-volume-plugin-dir': join(home, 'plugins')
  })

  const labels = { 'pod-security.kubernetes.io/enforce': 'restricted', 'pod-security.kubernetes.io/warn': 'restricted' }
  await call('POST', '/api/v1/namespaces', { metadata: { name: namespace, labels } })
  await until(async () => await call('GET', `/api/v1/namespaces/${namespace}/serviceaccounts/default`) !== null)
  return { namespace, env, call }
}
