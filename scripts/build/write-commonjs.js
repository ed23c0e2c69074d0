// Writes the entry point for `require()`. A program of level-2pc calls what it gets, and others take its named exports.
// It loads the ES module, so a process has one copy of the code. Each export is assigned by name, because Node.js
// finds the names in the text when a program imports the path from `require.resolve()`.
import { writeFileSync } from 'node:fs'

writeFileSync('dist/index.cjs', `'use strict'
const named = require('./index.js')
module.exports = named.Replicator
module.exports.Replicator = named.Replicator
module.exports.ReplicatorError = named.ReplicatorError
module.exports.httpStatusOf = named.httpStatusOf
`)
writeFileSync('dist/index.d.cts', "export * from './index.js'\n")
