// Installs strace with Debian's package manager, if it is not there: a test traces the syncs of RocksDB with it.
import { requireProgram } from './debian-packages.js'

requireProgram('strace', '-V')
