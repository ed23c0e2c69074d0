// Installs rclone, the file synchroniser of test/interop/rclone.test.ts, and prints where it is.
import { printProgram } from './conda-program.js'

printProgram('rclone', 'rclone')
