// Brings in MinIO, a server of S3, from conda-forge, if it is not there and micromamba is. Prints where it is; nothing if
// it cannot be had: then the tests of archives use one that only acts like such a server.
import { printProgram } from './conda-program.js'

printProgram('minio', 'minio-server')
