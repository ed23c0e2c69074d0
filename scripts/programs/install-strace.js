// Installs strace with Debian's package manager, if it is not there: checks trace the syncs of RocksDB and under Yarn with it.
import { requireProgram } from './debian-packages.js'

requireProgram('strace', '-V')
