/** The list that every contender shows. The bench operates it through `probe`. Times are those of `Date.now()`. */
import { memo, useLayoutEffect } from 'react'
import { createRoot } from 'react-dom/client'
import { edit, isSettled, useIssues } from './issues.js'

let onCommit = () => {}

/** Resolves with the time just after the next frame whose rows pass the test. */
function painted (test) {
  return new Promise(resolve => {
    onCommit = issues => {
      if (!test(issues)) return
      onCommit = () => {}
      globalThis.requestAnimationFrame(() => setTimeout(() => resolve(Date.now())))
    }
  })
}

globalThis.probe = {
  isSettled,
  loadMs: painted(issues => issues.length === 50).then(at => at - performance.timeOrigin),
  async edit (title) {
    const begun = Date.now()
    const [at] = await Promise.all([painted(issues => issues[0]?.title === title), edit('i000000', { title })])
    return at - begun
  },
  expect (title) {
    this.arrival = painted(issues => issues[1]?.title === title)
  }
}

const Issue = memo(({ issue }) => <li><input value={issue.title} readOnly /></li>)

function List () {
  const issues = useIssues('open')
  useLayoutEffect(() => { onCommit(issues) })
  return <ul>{issues.map(issue => <Issue key={issue.id} issue={issue} />)}</ul>
}

createRoot(document.getElementById('root')).render(<List />)
