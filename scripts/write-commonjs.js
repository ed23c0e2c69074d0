// Writes the entry point for `require()`. A program of level-2pc calls what it gets, and others take its named exports.
// It loads the ES module, so a process has one copy of the code.
import { writeFileSync } from 'node:fs'

writeFileSync('dist/index.cjs', `'use strict'
const named = require('./index.js')
module.exports = Object.assign(named.Replicator, named)
`)
writeFileSync('dist/index.d.cts', "export * from './index.js'\n")
