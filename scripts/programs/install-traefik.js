// Installs Traefik, the reverse proxy of test/browser/deployment.test.ts, and prints where it is.
import { printProgram } from './conda-program.js'

printProgram('traefik', 'traefik')
