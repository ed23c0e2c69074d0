/** The guest, under software emulation and without a network. Its second serial port has `guest/shell.sh`. */
import { spawn } from 'node:child_process'
import { appendFileSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Disks } from './disks.ts'
import { serveDisk } from './nbd.ts'
import { Recorder } from './recording.ts'

/** These follow the system and the payload. */
export const DATA_DEVICES: readonly string[] = ['/dev/vdc', '/dev/vdd', '/dev/vde']
export const TRANSFER_DEVICE = '/dev/vdf'

const KERNEL_OPTIONS = 'root=/dev/vda rw init=/start fsck.mode=skip console=ttyS0 quiet panic=-1 ' +
  'mitigations=off nokaslr norandmaps no_timer_check nosoftlockup'
const COMMAND_MINUTES = 20

export interface Machine {
  readonly disks: Disks
  readonly recorder: Recorder
  /** The host's file behind `TRANSFER_DEVICE`. */
  readonly transferFile: string
  /** Runs one line of shell, and rejects with its last output unless it succeeds. */
  run (command: string): Promise<void>
  stop (): Promise<void>
}

export async function boot (system: string, payloadImage: string, scratch: string, logs: string): Promise<Machine> {
  const [disks, recorder] = [new Disks(), new Recorder()]
  const sockets = DATA_DEVICES.map((_, disk) => join(scratch, `${disk}.sock`))
  await Promise.all(sockets.map((path, disk) => serveDisk(path, disks, disk, recorder)))
  const transferFile = join(scratch, 'transfer.tar')
  writeFileSync(transferFile, '')
  truncateSync(transferFile, 2 ** 30)
  const drives = [
    'root.img,snapshot=on',
    `${payloadImage},readonly=on`,
    ...sockets.map(path => `nbd:unix:${path},cache=writeback`),
    `${transferFile},cache=unsafe`
  ]
  const qemu = spawn('qemu-system-x86_64', [
    // The guest's clock counts instructions, so its time-outs hold however slow the host is.
    '-icount', 'shift=0', '-accel', 'tcg', '-cpu', 'Nehalem', '-m', '1536',
    '-nodefaults', '-nic', 'none', '-display', 'none', '-no-reboot', '-device', 'virtio-rng-pci',
    '-kernel', 'vmlinuz', '-initrd', 'initrd.img', '-append', KERNEL_OPTIONS,
    '-serial', `file:${join(logs, 'kernel.log')}`, '-serial', 'stdio',
    ...drives.flatMap(drive => ['-drive', `file=${drive},format=raw,if=virtio`])
  ], { cwd: system, stdio: ['pipe', 'pipe', 'inherit'] })
  const kill = (): void => { qemu.kill('SIGKILL') }
  process.prependOnceListener('exit', kill)
  const exited = new Promise(resolve => qemu.once('exit', resolve))
  const lines = createInterface(qemu.stdout)[Symbol.asyncIterator]()

  async function completion (what: string): Promise<void> {
    const timer = setTimeout(kill, COMMAND_MINUTES * 60_000)
    const output: string[] = []
    let code: string | undefined
    while (code === undefined) {
      const line = await lines.next()
      if (line.done === true) break
      recorder.onLine(line.value)
      output.push(line.value)
      appendFileSync(join(logs, 'guest.log'), `${process.uptime().toFixed(1)} ${line.value}\n`)
      code = /@done (\d+)$/.exec(line.value)?.[1]
    }
    clearTimeout(timer)
    if (code === '0') return
    const cause = code === undefined ? `The guest has ended, or took over ${COMMAND_MINUTES} minutes` : `Exit code ${code}`
    throw new Error(`${cause}: ${what}\n${output.slice(-20).join('\n')}`)
  }

  await completion(`its start, which is logged in ${logs}`)
  return {
    disks,
    recorder,
    transferFile,
    async run (command) {
      qemu.stdin.write(`${command}\n`)
      await completion(command)
    },
    async stop () {
      // With -no-reboot, a reset ends qemu.
      qemu.stdin.write('echo b > /proc/sysrq-trigger\n')
      await exited
    }
  }
}
