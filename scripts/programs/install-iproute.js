// Installs Debian's `ip`, with which tests connect their network namespaces, if it is not there.
import { spawnSync } from 'node:child_process'
import { canInstall, installPackages } from './debian-packages.js'

if (spawnSync('ip', ['-V']).status !== 0) {
  if (!canInstall) {
    console.error("There is no ip on the PATH: install Debian's package iproute2")
    process.exit(1)
  }
  installPackages(['iproute2'])
}
