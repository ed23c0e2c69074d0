/** The recipes of examples/data-nodes/kubernetes.md, as they are printed, against a real control plane and a stand-in kubelet. */
import { symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import type { ReplicatorStats } from '../../index.ts'
import { programs } from '../support/cluster/programs.ts'
import { startControlPlane } from '../support/kubernetes/control-plane.ts'
import type { Pod } from '../support/kubernetes/kubelet.ts'
import { Kubelet } from '../support/kubernetes/kubelet.ts'
import { Program } from '../support/kubernetes/program.ts'
import { defer, manual, tempDirectory } from '../support/toolkit.ts'

const timeout = 1_200_000
/** Only ends a hang, with the output of the pods. */
const STEP_MS = 420_000
const page = manual('examples/data-nodes/kubernetes.md')

const writerPod = {
  metadata: { name: 'writer', labels: { app: 'writer' } },
  spec: {
    terminationGracePeriodSeconds: 600,
    securityContext: { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } },
    containers: [{
      name: 'writer',
      image: 'writer',
      env: [
        { name: 'DB_SECRET', valueFrom: { secretKeyRef: { name: 'db', key: 'clients' } } },
        { name: 'QUORUM_LEVEL_URL', value: /value: '(.*)'/.exec(page.block('variables'))?.[1] }
      ],
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } }
    }]
  }
}

async function statsOf ({ ip }: Pod): Promise<ReplicatorStats> {
  return (await (await fetch(`http://${ip}:9000/status.json`)).json() as { stats: ReplicatorStats }).stats
}

test('the life of a cluster in Kubernetes', { timeout }, async (t) => {
  const compiled = programs({
    'quorum-level': 'bin/quorum-level.ts',
    shop: 'examples/service/main.ts',
    writer: 'test/support/kubernetes/writer.ts',
    network: 'test/support/kubernetes/pod-network.ts'
  })
  const plane = await startControlPlane(t)
  const kubelet = await Kubelet.start(t, plane, join(compiled, 'network.js'), image =>
    image === 'broken' ? ['--eval', 'process.exit(1)', '--'] : [join(compiled, `${image.split(':')[0]}.js`)])
  const podsPath = `/api/v1/namespaces/${plane.namespace}/pods`
  const directory = await tempDirectory(t)
  symlinkSync(resolve('examples'), join(directory, 'examples'))
  writeFileSync(join(directory, 'roll-out.sh'), page.block('script'))
  let lastShell: Program | undefined

  async function until (condition: () => unknown): Promise<void> {
    const deadline = performance.now() + STEP_MS
    while (!await condition()) {
      if (performance.now() > deadline) {
        const logs = kubelet.history.slice(-6).map(({ name, program }) => `${name}:\n${program.output.slice(-1500)}`)
        throw new Error([`Still false: ${String(condition)}`, lastShell?.output, ...logs].join('\n'))
      }
      await Promise.race([delay(100), kubelet.ended])
    }
  }

  function startShell (commands: string, env: object = {}): Program {
    const shell = lastShell = new Program('bash', ['-ec', commands], { ...plane.env, ...env }, directory)
    defer(t, () => shell.stop())
    return shell
  }

  async function run (commands: string, env?: object): Promise<string> {
    const shell = startShell(commands, env)
    await until(() => shell.result !== null)
    if (shell.result !== 0) throw new Error(`${commands}\nhas ended with ${shell.result}:\n${shell.output}`)
    return shell.output
  }

  const db = (): Pod[] => kubelet.pods('db')
  const images = (): string[] => db().map(({ image }) => image)
  const isUp = (pod: Pod): boolean => pod.passedAt !== null && !pod.isTerminating && pod.program.result === null
  /** For each pod that was stopped since the last step, how many others were up. */
  const othersUp: number[] = []
  kubelet.onTerminate = pod => { othersUp.push(db().filter(other => other !== pod && isUp(other)).length) }

  t.doesNotMatch(await run(page.block('start')), /Warning/, 'the manifest of the data nodes passes `restricted`')
  t.equal(new Set(db().map(({ object }) => object.spec.nodeName)).size, 3, 'three pods on three machines')
  const printedId = (): string | undefined => /in the cluster (\w+)$/m.exec(db()[0]?.program.output ?? '')?.[1]
  await until(printedId)
  const id = printedId()
  await run(page.block('pin'), { id })
  await plane.call('POST', podsPath, writerPod)
  await until(() => kubelet.pods('writer').length === 1)
  const { program: writer } = kubelet.pods('writer')[0] as Pod

  async function moreWrites (): Promise<void> {
    const { length } = writer.output
    await until(() => writer.output.length > length + 'written\n'.length || writer.result !== null)
    if (writer.result !== null) throw new Error(`A write has failed:\n${writer.output.slice(-2000)}`)
  }

  /** Call it as soon as a recipe has ended: by then, its work has to be done. */
  async function assertStep (step: string, size: number, expectedUp: number[]): Promise<void> {
    t.deepEqual(db().map(isUp), Array(size).fill(true), `${step}: ${size} pods are up`)
    t.deepEqual(othersUp.splice(0), expectedUp, `${step}: those that were up when a pod was stopped`)
    await until(async () => (await Promise.all(db().map(statsOf))).every(({ cluster, members, failureTolerance }) =>
      cluster === id && members.length === size && failureTolerance === (size - 1) / 2))
    await moreWrites()
  }
  await assertStep('first start', 3, [])

  await run(page.block('roll-out'))
  t.deepEqual(images(), Array(3).fill('quorum-level:2'))
  await assertStep('roll-out', 3, [2, 2, 2])

  const volume = db()[1]?.mounts.get('/data')
  await run(page.block('volume'))
  t.notEqual(db()[1]?.mounts.get('/data'), volume, 'db-1 has another volume')
  await assertStep('lost volume', 3, [2])

  await run(page.block('grow'))
  await assertStep('3 to 5', 5, [4, 4, 4])

  await run(page.block('shrink'))
  const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: 'db-0' } }
  t.match(await plane.call<string>('POST', `${podsPath}/db-0/eviction?dryRun=All`, eviction).catch(String), /disruption budget/)
  await assertStep('5 to 3', 3, [4, 4, 4, 4, 4, 4, 3])
  await run(page.block('shrunk'))

  const broken = (): string[] => db().filter(({ image }) => image === 'broken').map(({ name }) => name)
  async function rollOutBroken (): Promise<void> {
    const script = startShell('kubectl set image statefulset/db db=broken; exec bash roll-out.sh db')
    await until(() => broken().length > 0 && /Evicted.*Waiting/s.test(script.output))
    for (let i = 0; i < 10; i++) await moreWrites()
    t.deepEqual([script.result, db().filter(isUp).length], [null, 2], 'a broken version takes one pod, and the script waits')
    await script.stop()
  }
  await rollOutBroken()
  await run(`kubectl set image statefulset/db db=quorum-level:2; bash roll-out.sh db --namespace ${plane.namespace}`)
  await assertStep('rollback', 3, [2, 2])

  await rollOutBroken()
  await run(`kubectl delete pod ${db().filter(isUp).at(-1)?.name} --wait=false`)
  await until(() => broken().length === 2 && db().every(({ isReady }) => !isReady))
  const refused = startShell('kubectl set image statefulset/db db=quorum-level:3; exec bash roll-out.sh db')
  await until(() => refused.output.includes('disruption budget'))
  await refused.stop()
  t.deepEqual(othersUp.splice(0), [2, 1], 'with two broken pods, the script evicts none')
  await run(page.block('way-out').replace('db-1 db-2', broken().join(' ')))
  t.deepEqual(images(), Array(3).fill('quorum-level:3'))
  await assertStep('the way out', 3, [1, 1, 2])

  const stopped = kubelet.history.filter(({ isTerminating, image }) => isTerminating && image !== 'broken')
  t.deepEqual(stopped.filter(({ program }) => program.result !== 0).map(({ program }) => program.output), [], 'each node has ended with 0')
  await run('kubectl delete pod writer')
  const { written, counted, lost } = JSON.parse(writer.output.trimEnd().split('\n').at(-1) ?? '')
  t.deepEqual([counted, lost], [written, []], `each of ${written} writes has taken effect once`)

  const output = await run(`kubectl create secret generic shop --from-literal=nodes="$(openssl rand -base64 32)"
    kubectl apply -f examples/service/kubernetes.yaml
    bash roll-out.sh shop`)
  t.doesNotMatch(output, /Warning/, 'the manifest of the example service passes `restricted`')
  t.deepEqual(kubelet.pods('shop').map(isUp), [true, true, true], 'and its pods become ready')

  const unrestricted = { metadata: { name: 'unrestricted' }, spec: { containers: [{ name: 'any', image: 'broken' }] } }
  t.match(await plane.call<string>('POST', `${podsPath}?dryRun=All`, unrestricted).catch(String), /violates PodSecurity/, 'the level is enforced')
})
