// Installs strace with Debian's package manager, if it is not there: a test traces the syncs of RocksDB with it.
import { spawnSync } from 'node:child_process'
import { canInstall, installPackages } from './debian-packages.js'

if (spawnSync('strace', ['-V']).status !== 0) {
  if (canInstall) {
    installPackages(['strace'])
  } else {
    console.error("There is no strace on the PATH: install Debian's package strace")
    process.exit(1)
  }
}
