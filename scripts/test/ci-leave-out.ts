/** Prints the slow checks that `.ci/run` leaves out on this commit, as a value for `TEST_LEAVE_OUT`. */
import { changedFiles, countCommits } from './history.ts'
import { checksToLeaveOut } from './slow-checks.ts'

console.log(checksToLeaveOut(countCommits(), changedFiles()).join(' '))
