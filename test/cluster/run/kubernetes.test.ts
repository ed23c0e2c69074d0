/** The manifests of examples/program, and the recipes of its page, against a real control plane and a stand-in kubelet. */
import { once } from 'node:events'
import { symlinkSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { delimiter, dirname, join, resolve } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { programs } from '../../support/cluster/programs.ts'
import { startControlPlane } from '../../support/kubernetes/control-plane.ts'
import type { Pod } from '../../support/kubernetes/kubelet.ts'
import { Kubelet } from '../../support/kubernetes/kubelet.ts'
import { Program } from '../../support/kubernetes/program.ts'
import { Callers } from '../../support/program/callers.ts'
import { commandPath, Started } from '../../support/program/machines.ts'
import { dynalite } from '../../support/program/real-programs.ts'
import { defer, manual, tempDirectory } from '../../support/toolkit.ts'

const timeout = 1_200_000
const STEP_MS = 300_000
const page = manual('examples/program/README.md')

test('dynalite in Kubernetes: adoption, switchover and a roll-out', { timeout }, async t => {
  const { project, client, start } = dynalite()
  const preload = join(programs({ network: 'test/support/kubernetes/pod-network.ts' }), 'network.js')
  const plane = await startControlPlane(t)
  const kubelet = await Kubelet.start(t, plane, preload, () => [commandPath()])
  kubelet.imageEnv = { PATH: [join(project, 'node_modules/.bin'), dirname(process.execPath)].join(delimiter) }
  // Pods on loopback addresses are one machine to the forwarder, so it looks for the program at 127.0.0.1.
  const [direct, programPort] = await freePorts(2) as [number, number]
  kubelet.adapt = word => word === 'dynalite' ? [word, '--host=127.0.0.1'] : [word.replace(/8080$/, String(programPort))]
  const directory = await tempDirectory(t)
  symlinkSync(resolve('examples'), join(directory, 'examples'))
  writeFileSync(join(directory, 'roll-out.sh'), manual('examples/data-nodes/kubernetes.md').block('script'))
  const pods = (): Pod[] => kubelet.pods('app')

  async function run (commands: string, env: object = {}): Promise<string> {
    // `kubectl exec app-0 -- quorum-level …` needs a real kubelet.
    const { ip, env: { QUORUM_LEVEL_ADMIN_TOKEN: token } = {} } = pods()[0] ?? {}
    const exec = `kubectl () {
      [ "$1 $2 $3 $4" = 'exec app-0 -- quorum-level' ] || { command kubectl "$@"; return; }
      shift 4; QUORUM_LEVEL_ADMIN_TOKEN=${token} '${process.execPath}' '${commandPath()}' "\${@/localhost/${ip}}"
    }`
    const shell = new Program('bash', ['-ec', `${exec}\n${commands}`], { ...plane.env, ...env }, directory)
    defer(t, () => shell.stop())
    await Promise.race([shell.ended, kubelet.ended, delay(STEP_MS, null, { ref: false })])
    if (shell.result === 0) return shell.output
    const logs = kubelet.history.slice(-4).map(({ name, program }) => `${name}:\n${program.output.slice(-2000)}`)
    throw new Error([commands, `has ended with ${shell.result}:`, shell.output, ...logs].join('\n'))
  }

  // In place of kube-proxy: each connection goes to the next ready pod, at the port that the Service names.
  let [turn, targetPort] = [0, '']
  const service = createServer(near => {
    const ready = pods().filter(({ isReady, isTerminating }) => isReady && !isTerminating)
    const pod = ready[turn++ % ready.length]
    const port = pod?.object.spec.containers[0].ports?.find(({ name }) => name === targetPort)?.containerPort
    if (pod === undefined || port === undefined) return near.destroy()
    const far = connect(port, pod.ip)
    pipeline(near, far, near).catch(() => { near.destroy() })
  }).listen(0, '127.0.0.1')
  defer(t, () => service.close())
  await once(service, 'listening')
  const { port } = service.address() as AddressInfo
  const callers = new Callers(t, client, [() => port, () => port])
  async function check (when: string): Promise<void> {
    await callers.untilServed()
    await callers.compare(when, port)
  }

  const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } }
  await plane.call('POST', `/api/v1/namespaces/${plane.namespace}/persistentvolumeclaims`, { metadata: { name: 'app-old' }, spec })
  await run("kubectl wait pvc/app-old --for=jsonpath='{.status.phase}'=Bound --timeout=5m")
  const plain = new Started(t, start(direct).command, await kubelet.directoryOf('app-old'))
  await plain.prints(/listening/)
  await client.setUp?.(direct)
  t.equal(await callers.call(0, direct), 'acknowledged')
  await plain.stop()

  t.doesNotMatch(await run(page.block('kubernetes-adopt')), /Warning/, 'the adoption passes `restricted`')
  const id = /--cluster (\w+)/.exec(kubelet.history[0]?.program.output ?? '')?.[1]
  t.doesNotMatch(await run(page.block('kubernetes-start'), { id, archive: 'off' }), /Warning/, 'and so do the pods')
  targetPort = await run("kubectl get service app -o jsonpath='{.spec.ports[0].targetPort}'")
  t.equal(new Set(pods().map(({ object }) => object.spec.nodeName)).size, 3, 'the standbys are ready too, each on its own machine')
  await check('the first start')

  await run(page.block('kubernetes-switchover'))
  t.ok(await fetch(`http://${pods()[2]?.ip}:9000/activez`).then(({ ok }) => ok), 'the program is on app-2')
  await check('the switchover')

  const order: string[] = []
  kubelet.onTerminate = ({ name }) => { order.push(name) }
  await run(page.block('kubernetes-roll-out'))
  t.same([order, pods().map(({ image }) => image)], [['app-1', 'app-0', 'app-2'], Array(3).fill('program:2')], 'the active pod is last')
  await check('the roll-out')
  t.equal(pods().filter(({ program }) => program.output.includes('listening')).length, 1, 'the program has moved once')
  t.same(kubelet.history.map(({ program }) => program.result), [0, 0, 0, 0, null, null, null], 'the adoption and the old pods have ended with 0')
  await callers.stop()
})
