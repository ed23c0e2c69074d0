// Installs the control plane of test/cluster/kubernetes.test.ts from conda-forge, and prints its folder. Prints nothing
// if that fails, or if there is no micromamba.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const version = '1.34'
const specs = [`kubernetes-server=${version}`, `kubernetes-client=${version}`, 'etcd']
const programs = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler', 'kubectl']
const folder = process.env.KUBERNETES_BIN ?? fileURLToPath(new URL(`../../.tmp/kubernetes-${version}`, import.meta.url))
const isComplete = () => programs.every(name => existsSync(join(folder, name)))

if (!isComplete() && process.env.KUBERNETES_BIN === undefined) {
  const own = join(folder, String(process.pid))
  mkdirSync(folder, { recursive: true })
  const args = ['create', '--yes', '--quiet', '--prefix', own, '--override-channels', '--channel', 'conda-forge', ...specs]
  const { status, stderr, error } = spawnSync('micromamba', args, { encoding: 'utf8' })
  if (status === 0) for (const name of programs) renameSync(join(own, 'bin', name), join(folder, name))
  else if (error?.code !== 'ENOENT') console.error(`Kubernetes could not be installed: ${error?.message ?? stderr}`)
  rmSync(own, { recursive: true, force: true })
}
if (isComplete()) console.log(folder)
