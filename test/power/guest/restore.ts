/** `restore.js SCENARIO FOLDER TOP` calls `restore()`. It exits without closing, which could make up for a missing sync. */
import { ClassicLevel } from 'classic-level'
import { restore } from 'quorum-level/archive'
import { openNode } from '../nodes.ts'
import { scenarioNamed } from '../scenarios.ts'

const [name = '', folder = '', top = ''] = process.argv.slice(2)
const scenario = scenarioNamed(name)
const into = scenario.restore === 'node' ? openNode(scenario, top, 0) : new ClassicLevel(`${top}/0/db`, scenario.store)
await restore({ folder, into })
process.exit(0)
