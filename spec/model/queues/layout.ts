/** The invariants of what a queue stores, in the words of `spec/queues.md`. They hold after each commit. */

interface Stored {
  readonly sublevel: string
  readonly key: string
  readonly id: string
  readonly group?: string
  readonly sequence?: number
  readonly dueKey?: string
}

/** `entries` are all of one queue, with keys such as `!due!…`. Returns the invariants that they violate. */
export function layoutViolations (entries: ReadonlyArray<readonly [key: string, value: string]>): string[] {
  const under = (prefix: string): Map<string, string> =>
    new Map(entries.filter(([key]) => key.startsWith(prefix)).map(([key, value]) => [key.slice(prefix.length), value]))
  const jobs = ['due', 'waiting', 'running'].flatMap(sublevel =>
    [...under(`!${sublevel}!`)].map(([key, value]): Stored => ({ ...JSON.parse(value), sublevel, key })))
  const [ids, successorPlaces, tails] = [under('!index!id/'), under('!index!successor/'), under('!index!tail/')]
  const control = under('!control!')
  const successors = jobs.filter(({ id, key }) => successorPlaces.get(id) === key)
  const holders = jobs.filter(job => !successors.includes(job))
  const running = jobs.filter(({ sublevel }) => sublevel === 'running')
  const isPlain = ({ sublevel, key }: Stored): boolean => sublevel === 'due' || /^\w+\//.test(key)
  const isFirst = ({ key }: Stored): boolean => !key.startsWith('/group/')
  const indexed = (job: Stored): string | undefined =>
    !running.includes(job) ? job.key : isPlain(job) ? job.dueKey : `>${job.key}`
  const members = jobs.filter(({ sequence }) => sequence !== undefined)
  const groups = [...new Set(members.map(({ group }) => group as string))].map(name => ({
    name, jobs: members.filter(({ group }) => group === name).sort((a, b) => Number(a.sequence) - Number(b.sequence))
  }))

  return Object.entries({
    'One job holds an id': new Set(holders.map(({ id }) => id)).size === holders.length,
    'The index leads to each holder, unless its place is its id':
      holders.every(job => (ids.get(job.id) ?? job.id) === indexed(job)),
    'Each id in the index has a holder': [...ids.keys()].every(id => holders.some(job => job.id === id)),
    'Each successor in the index is stored': successors.length === successorPlaces.size,
    'A successor is in no band': successors.every(({ key }) => /^\/(group|successor)\//.test(key)),
    'Only a successor waits for an id': holders.every(({ key }) => !key.startsWith('/successor/')),
    'A successor has a holder in the index, or is watched':
      successors.every(({ id }) => ids.has(id) || control.has(`watch/${id}`)),
    'Each holder with a group has a number in it':
      holders.every(job => (job.group !== undefined) === members.includes(job)),
    'Exactly the first job of a group is in a band or running':
      groups.every(({ jobs }) => jobs.every((job, i) => isFirst(job) === (i === 0))),
    'The first job of a group has a lateness mark': members.filter(isFirst).every(({ key }) => /@\d+-\w+$/.test(key)),
    'A group has a tail while it has jobs, and no number after it':
      tails.size === groups.length &&
      groups.every(({ name, jobs }) => Number(tails.get(name)) >= Number(jobs.at(-1)?.sequence)),
    'Each band with a job is listed':
      jobs.every(({ key }) => !key.startsWith('/lane/') || control.has(`lane/${key.split('/')[2]}`)),
    'A running job has a lease': running.every(({ key }) => control.has(`lease/${key.slice(0, 16)}`)),
    'Each sample has its job':
      [...under('!index!due/').keys(), ...under('!index!waiting').keys()]
        .every(place => jobs.some(({ key }) => key === place))
  }).filter(([, isKept]) => !isKept).map(([invariant]) => invariant)
}
