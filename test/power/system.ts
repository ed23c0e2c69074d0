/** The guest's operating system: a minimal Debian from debootstrap's default mirror. It is built once, into `.tmp`. */
import { createHash } from 'node:crypto'
import { copyFileSync, existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../scripts/run.ts'
import { root, temporaryFolder } from '../support/folders.ts'

const DEBOOTSTRAP = ['--variant=minbase', '--include=linux-image-cloud-amd64,e2fsprogs,xfsprogs,iproute2', 'bookworm']
/** All else is on the payload's disk, so that it can change without a new system. */
const INIT = '#!/bin/sh\nmkdir /payload && mount -o ro /dev/vdb /payload && exec sh /payload/shell.sh\n'

/** Returns a folder with `vmlinuz`, `initrd.img` and `root.img`. */
export function buildSystem (): string {
  const digest = createHash('sha256').update(JSON.stringify([DEBOOTSTRAP, INIT])).digest('hex')
  const system = join(root, '.tmp', `power-system-${digest.slice(0, 8)}`)
  if (existsSync(system)) return system
  if (process.getuid?.() !== 0) throw new Error('The first run builds the guest with debootstrap, which needs root.')

  console.log('Building the guest, which takes some minutes the first time.')
  const draft = temporaryFolder('power-draft-')
  const tree = join(draft, 'tree')
  // The namespace keeps debootstrap's mounts from the host, even if it is interrupted.
  run(draft, 'unshare', '--mount', 'debootstrap', ...DEBOOTSTRAP, tree)
  rmSync(join(tree, 'var/cache/apt'), { recursive: true })
  writeFileSync(join(tree, 'start'), INIT, { mode: 0o755 })

  const built = join(draft, 'system')
  mkdirSync(built)
  for (const name of ['vmlinuz', 'initrd.img']) copyFileSync(join(tree, name), join(built, name))
  run(built, 'mkfs.ext4', '-q', '-d', tree, 'root.img', '1G')
  renameSync(built, system)
  return system
}
