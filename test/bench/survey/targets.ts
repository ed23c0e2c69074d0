/** The rows of the survey that the manual shows, with the most CPU time that each should take, in that of the plain program. */
export const surveyTargets: ReadonlyArray<{ row: string, atMost?: number }> = [
  { row: 'pouchdb-server: _bulk_docs of 100', atMost: 1.8 },
  { row: 'pouchdb-server: _bulk_docs of 100, with a design document', atMost: 1.6 },
  { row: 'dynalite: Query of 10', atMost: 1.5 },
  { row: 'dynalite: GetItem', atMost: 1.4 },
  { row: 'classic-level: open, and all() of 100,000', atMost: 2 },
  { row: 'classic-level: scan of 100,000', atMost: 3 },
  { row: 'classic-level: clear of 100,000', atMost: 12 },
  { row: 'dynalite: PutItem' },
  { row: 'dynalite: PutItem, 8 callers' }
]

/** The name of the survey's last row, which has the highest ratio to the package of `--installed`. */
export const WORST_ROW = 'the highest of all rows'
