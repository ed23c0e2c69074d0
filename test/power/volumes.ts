/** The file systems of a job. Each node and archive has its own: on a shared one, the fsync of one would cover for another. */
import { execFile } from 'node:child_process'
import { mkdirSync, rmSync } from 'node:fs'
import { promisify } from 'node:util'
import type { Job } from './jobs.ts'
import type { Machine } from './machine.ts'
import { DATA_DEVICES, TRANSFER_DEVICE } from './machine.ts'
import type { Event } from './recording.ts'

const execute = promisify(execFile)

const MKFS = { ext4: 'mkfs.ext4 -qF -b 4096 -E lazy_itable_init=0,lazy_journal_init=0', xfs: 'mkfs.xfs -qf' }

export class Volumes {
  readonly #machine: Machine
  readonly #type: Job['fileSystem']
  readonly #devices: readonly string[]

  constructor (machine: Machine, { fileSystem, scenario }: Job) {
    this.#machine = machine
    this.#type = fileSystem
    this.#devices = DATA_DEVICES.slice(0, scenario.hasArchive === true || scenario.isProgram === true ? 2 : scenario.nodes)
  }

  async format (): Promise<void> {
    for (const device of this.#devices) await this.#machine.run(`${MKFS[this.#type]} ${device}`)
  }

  /** Records a command, and leaves the disks as they were before it. */
  async record (command: string): Promise<Event[]> {
    const { disks, recorder } = this.#machine
    return await disks.temporarily(() => recorder.record(() => this.#runMounted(command)))
  }

  /** Lets the guest's kernel recover the file systems, and copies their files into `top`. */
  async recoverInGuest (top: string): Promise<void> {
    await this.#runMounted(`tar -b 512 -cf ${TRANSFER_DEVICE} -C /mnt .`)
    mkdirSync(top)
    await execute('tar', ['-xmf', this.#machine.transferFile, '-C', top])
  }

  /** The same for ext4, and much faster: e2fsck replays the journal, and repairs nothing else. */
  async recoverOnHost (top: string): Promise<void> {
    for (const disk of this.#devices.keys()) {
      const [cwd, image] = [`${top}/${disk}`, `${top}/${disk}.img`]
      mkdirSync(cwd, { recursive: true })
      this.#machine.disks.save(disk, image)
      // The exit code 1 says that e2fsck has changed the file system.
      await execute('sh', ['-c', 'e2fsck -y -E journal_only "$0" >&2; test $? -le 1', image])
      await execute('debugfs', ['-R', 'rdump / .', image], { cwd })
      rmSync(image)
    }
  }

  async #runMounted (command: string): Promise<void> {
    const mount = this.#devices.map((device, disk) => `mount -t ${this.#type} ${device} /mnt/${disk}`).join(' && ')
    await this.#machine.run(`${mount} && ${command}; code=$?; umount ${this.#devices.join(' ')} && exit $code`)
  }
}
