// Installs what `npm run power` needs from Debian, if it is not there.
import { existsSync } from 'node:fs'
import { canInstall, installPackages } from './debian-packages.js'

const programs = { 'qemu-system-x86': '/usr/bin/qemu-system-x86_64', debootstrap: '/usr/sbin/debootstrap', e2fsprogs: '/sbin/debugfs' }
const missing = Object.keys(programs).filter(name => !existsSync(programs[name]))

if (process.platform !== 'linux' || process.arch !== 'x64') {
  fail(`The power cuts need Linux on x64, with these packages of Debian: ${Object.keys(programs).join(' ')}`)
}
if (missing.length > 0) {
  if (!canInstall) fail(`Install these packages of Debian: ${missing.join(' ')}`)
  installPackages(missing)
}

function fail (message) {
  console.error(message)
  process.exit(1)
}
