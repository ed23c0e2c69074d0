/**
 * A stand-in for the kubelets of all machines. A pod is a process on a loopback address of its own, and a volume is a
 * directory. It probes more often than the manifest asks, and restarts no container, so that a crash shows.
 */
import { randomInt } from 'node:crypto'
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import type { Test } from 'tape'
import { defer, tempDirectory } from '../toolkit.ts'
import type { ControlPlane } from './control-plane.ts'
import { Program } from './program.ts'

interface Probe { httpGet: { path: string, port: number }, periodSeconds: number, failureThreshold: number }

interface Variable {
  name: string
  value?: string
  valueFrom?: { fieldRef?: { fieldPath: string }, secretKeyRef?: { name: string, key: string, optional?: boolean } }
}

interface Container {
  image: string
  args?: string[]
  env?: Variable[]
  ports?: Array<{ name: string, containerPort: number }>
  volumeMounts?: Array<{ name: string, mountPath: string }>
  lifecycle?: { preStop?: { exec: { command: [string, ...string[]] } } }
  startupProbe?: Probe
  livenessProbe?: Probe
  readinessProbe?: Probe
}

interface PodObject {
  metadata: { name: string, namespace: string, uid: string, labels?: Record<string, string>, deletionTimestamp?: string }
  spec: {
    nodeName?: string
    subdomain?: string
    restartPolicy?: string
    terminationGracePeriodSeconds: number
    containers: [Container]
    volumes?: Array<{ name: string, persistentVolumeClaim?: { claimName: string } }>
  }
}

interface ServiceObject {
  metadata: { name: string }
  spec: { clusterIP: string, selector: Record<string, string>, publishNotReadyAddresses?: boolean }
}

export interface Pod {
  readonly name: string
  readonly object: PodObject
  readonly image: string
  readonly ip: string
  /** The directories of its volumes, by their mount paths. */
  readonly mounts: ReadonlyMap<string, string>
  readonly env: Readonly<Record<string, string>>
  readonly program: Program
  isReady: boolean
  /** When it last passed its probes. Null: never. */
  passedAt: number | null
  isTerminating: boolean
  isDeleted: boolean
}

const POLL_MS = 400
const MACHINES = 5
const VOLUMES = 10

export class Kubelet {
  /** All that were ever started, in that order. */
  readonly history: Pod[] = []
  /** Called when a pod is about to be stopped. */
  onTerminate: (pod: Pod) => void = () => {}
  /** The variables of every image. */
  imageEnv: Record<string, string> = {}
  /** Replaces an argument of a container. */
  adapt: (word: string) => string[] = word => [word]
  /** Rejects if the stand-in fails, and resolves after the test. */
  readonly ended: Promise<void>
  readonly #plane: ControlPlane
  readonly #directory: string
  readonly #preload: string
  readonly #scriptOf: (image: string) => string[]
  readonly #subnet = `127.${randomInt(1, 255)}.${randomInt(256)}`
  readonly #stop = new AbortController()

  /** `preload` is the compiled `pod-network.ts`. `scriptOf` gives the arguments of Node.js that stand for an image. */
  static async start (t: Test, plane: ControlPlane, preload: string, scriptOf: (image: string) => string[]): Promise<Kubelet> {
    const directory = await tempDirectory(t)
    for (let i = 0; i < MACHINES; i++) {
      const metadata = { name: `machine-${i}`, labels: { 'kubernetes.io/hostname': `machine-${i}` } }
      await plane.call('POST', '/api/v1/nodes', { metadata, status: { capacity: { cpu: '4', memory: '16Gi', pods: '20' } } })
    }
    for (let i = 0; i < VOLUMES; i++) {
      const path = join(directory, `volume-${i}`)
      mkdirSync(path)
      const spec = { capacity: { storage: '10Gi' }, accessModes: ['ReadWriteOnce'], hostPath: { path } }
      await plane.call('POST', '/api/v1/persistentvolumes', { metadata: { name: `volume-${i}` }, spec })
    }
    const kubelet = new Kubelet(plane, directory, preload, scriptOf)
    defer(t, async () => {
      kubelet.#stop.abort()
      await kubelet.ended.finally(() => Promise.all(kubelet.history.map(({ program }) => program.stop())))
    })
    return kubelet
  }

  private constructor (plane: ControlPlane, directory: string, preload: string, scriptOf: (image: string) => string[]) {
    this.#plane = plane
    this.#directory = directory
    this.#preload = preload
    this.#scriptOf = scriptOf
    this.ended = this.#run()
  }

  /** Those with this label `app` that the API server still has, by name. */
  pods (app: string): Pod[] {
    return this.history
      .filter(({ object, isDeleted }) => !isDeleted && object.metadata.labels?.app === app)
      .sort((a, b) => a.name.localeCompare(b.name))
  }

  /** The directory of a bound claim. */
  async directoryOf (claim: string): Promise<string> {
    const { spec } = await this.#call<{ spec: { volumeName: string } }>('GET', `persistentvolumeclaims/${claim}`)
    return join(this.#directory, spec.volumeName)
  }

  async #run (): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const { items } = await this.#call<{ items: PodObject[] }>('GET', 'pods')
      const scheduled = items.filter(({ spec }) => spec.nodeName !== undefined)
      await this.#publishNames()
      for (const object of scheduled) await this.#sync(object)
      await delay(POLL_MS)
    }
  }

  async #sync (object: PodObject): Promise<void> {
    const { name, uid, deletionTimestamp } = object.metadata
    const pod = this.history.find(known => known.object.metadata.uid === uid)
    if (deletionTimestamp === undefined) {
      await (pod === undefined ? this.#startPod(object) : this.#probe(pod))
    } else if (pod !== undefined && !pod.isTerminating) {
      this.onTerminate(pod)
      pod.isTerminating = true
      void this.#terminate(pod)
    } else if (pod?.program.result !== null) {
      if (pod !== undefined) pod.isDeleted = true
      await this.#call('DELETE', `pods/${name}`, { gracePeriodSeconds: 0, preconditions: { uid } }).catch(ignoreIfGone)
    }
  }

  async #startPod (object: PodObject): Promise<void> {
    const [{ image, args = [], env: variables = [], volumeMounts = [] }] = object.spec.containers
    const mounts = new Map<string, string>()
    for (const { name, mountPath } of volumeMounts) {
      const claim = object.spec.volumes?.find(volume => volume.name === name)?.persistentVolumeClaim?.claimName
      if (claim !== undefined) mounts.set(mountPath, await this.directoryOf(claim))
    }
    const ip = `${this.#subnet}.${this.history.length + 1}`
    const env: Record<string, string> = { ...this.imageEnv, STAND_IN_IP: ip, STAND_IN_NAMES: join(this.#directory, 'names.json') }
    const expand = (text: string): string => text
      .replaceAll(/\$\((\w+)\)/g, (reference, name) => env[name] ?? reference)
      .replace(/(?<=^|=)\/[^/]+/, top => mounts.get(top) ?? top)
      // A worker thread does not get the preload.
      .replace('=0.0.0.0:', `=${ip}:`)
    for (const variable of variables) {
      const value = variable.valueFrom === undefined ? expand(variable.value ?? '') : await this.#valueOf(variable, object)
      if (value !== undefined) env[variable.name] = value
    }
    const words = ['--import', pathToFileURL(this.#preload).href, ...this.#scriptOf(image), ...args.map(expand).flatMap(word => this.adapt(word))]
    const program = new Program(process.execPath, words, env)
    const state = { isReady: false, passedAt: null, isTerminating: false, isDeleted: false }
    const pod = { name: object.metadata.name, object, image, ip, mounts, env, program, ...state }
    this.history.push(pod)
    await this.#report(pod)
  }

  async #valueOf ({ name, valueFrom: { fieldRef, secretKeyRef } = {} }: Variable, { metadata }: PodObject): Promise<string | undefined> {
    if (fieldRef?.fieldPath === 'metadata.name') return metadata.name
    if (fieldRef?.fieldPath === 'metadata.namespace') return metadata.namespace
    if (secretKeyRef === undefined) throw new Error(`The stand-in does not know the source of ${name}`)
    const { data } = await this.#call<{ data: Record<string, string> }>('GET', `secrets/${secretKeyRef.name}`)
    const value = data[secretKeyRef.key]
    if (value === undefined && secretKeyRef.optional !== true) throw new Error(`The secret has no key for ${name}`)
    return value === undefined ? undefined : Buffer.from(value, 'base64').toString()
  }

  /** A pod becomes ready when it passes all its probes. They have no timeout: a slow answer is not a failure. */
  async #probe (pod: Pod): Promise<void> {
    const [{ startupProbe, livenessProbe, readinessProbe }] = pod.object.spec.containers
    const isRunning = pod.program.result === null
    if (!isRunning && pod.object.spec.restartPolicy === 'Never') return await this.#report(pod, pod.program.result === 0 ? 'Succeeded' : 'Failed')
    let passes = isRunning
    for (const probe of pod.isReady ? [readinessProbe] : [startupProbe, livenessProbe, readinessProbe]) {
      if (probe === undefined) continue
      passes &&= await fetch(`http://${pod.ip}:${probe.httpGet.port}${probe.httpGet.path}`)
        .then(async response => { await response.text(); return response.ok })
        .catch(() => false)
    }
    if (passes) pod.passedAt = performance.now()
    const { periodSeconds = 0, failureThreshold = 0 } = readinessProbe ?? {}
    const isTolerated = pod.passedAt !== null && performance.now() - pod.passedAt < periodSeconds * failureThreshold * 1000
    const isReady = passes || (isRunning && isTolerated)
    if (isReady === pod.isReady) return
    pod.isReady = isReady
    await this.#report(pod)
  }

  async #report ({ name, object, ip, isReady }: Pod, phase = 'Running'): Promise<void> {
    const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False' }]
    const status = { phase, podIP: ip, podIPs: [{ ip }], conditions }
    await this.#call('PATCH', `pods/${name}/status`, { metadata: { uid: object.metadata.uid }, status }).catch(ignoreIfGone)
  }

  async #terminate ({ object: { spec }, program }: Pod): Promise<void> {
    const timer = setTimeout(() => { void program.stop() }, spec.terminationGracePeriodSeconds * 1000)
    const [command, ...args] = spec.containers[0].lifecycle?.preStop?.exec.command ?? []
    if (command !== undefined) await new Program(command, args, { PATH: process.env.PATH }).ended
    await program.stop('SIGTERM')
    clearTimeout(timer)
  }

  /** The records of headless services, under each name that the search domains of a pod complete. */
  async #publishNames (): Promise<void> {
    const { namespace } = this.#plane
    const { items } = await this.#call<{ items: ServiceObject[] }>('GET', 'services')
    const names: Record<string, string[]> = {}
    for (const { metadata: { name: service }, spec } of items.filter(({ spec }) => spec.clusterIP === 'None')) {
      for (const { name, ip, isReady, isTerminating, object } of this.pods(spec.selector.app ?? '')) {
        if (spec.publishNotReadyAddresses !== true && (!isReady || isTerminating)) continue
        for (const host of object.spec.subdomain === service ? [service, `${name}.${service}`] : [service]) {
          for (const suffix of ['', `.${namespace}`, `.${namespace}.svc`, `.${namespace}.svc.cluster.local`]) {
            (names[host + suffix] ??= []).push(ip)
          }
        }
      }
    }
    const file = join(this.#directory, 'names.json')
    writeFileSync(`${file}.new`, JSON.stringify(names))
    renameSync(`${file}.new`, file)
  }

  #call<Answer> (method: string, path: string, body?: object): Promise<Answer> {
    return this.#plane.call(method, `/api/v1/namespaces/${this.#plane.namespace}/${path}`, body)
  }
}

/** The pod was deleted, or replaced by one of the same name, since it was listed. */
function ignoreIfGone (error: Error & { status?: number }): void {
  if (error.status !== 404 && error.status !== 409) throw error
}
