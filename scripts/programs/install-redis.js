// Installs Debian's redis-server, if there is none: a test compares the adapters with the stores for Redis.
import { requireProgram } from './debian-packages.js'

requireProgram('redis-server', '--version')
