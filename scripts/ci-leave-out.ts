/** Prints the slow checks and runs in other engines that `.ci/run` leaves out on this commit, as a value for `TEST_LEAVE_OUT`. */
import { engineRunsToLeaveOut } from './test/engines.ts'
import { checksToLeaveOut, countCommits, digestsOf, readPassed, slowChecks } from './test/slow-checks.ts'

const commitNumber = countCommits()
console.log([...checksToLeaveOut(commitNumber, digestsOf(slowChecks), readPassed()), ...engineRunsToLeaveOut(commitNumber)].join(' '))
