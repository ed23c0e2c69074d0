/**
 * What a queue promises. See ../README.md, and `docs/queues.md` for the same in words.
 *
 *   waiting ──claim──▶ running ──succeed──▶ done, or gone
 *      ▲                  │
 *      ├──────────────────┤ fail, postpone, giveBack, crash
 *      └──revive── dead ◀─┘ die
 *
 * A waiting job has a *turn* once nothing but time, a pause or the rate holds it back. Until then it waits behind the
 * earlier jobs of its group or, as a *successor*, for the job that holds its id.
 */

export interface Options {
  readonly attempts: number
  readonly backoffMs: number
  readonly retrySharedCrashes: boolean
  readonly keepsDone: boolean
  /** How many claims the rate allows. The model has only its first window. */
  readonly rateMax: number
}

/** What `add()` or a tick gives. */
export interface NewJob {
  /** Stands for the payload, and differs among all jobs. */
  readonly name: string
  readonly id: string
  readonly group?: string | undefined
  readonly priority?: number | undefined
}

export interface Job extends NewJob {
  state: 'waiting' | 'running'
  attempts: number
  /** Those of its attempts that do not count. */
  excused: number
  crashes: number
  /** When it was added, or its delay ends. */
  dueAt: number
  isDelayed: boolean
  isSuccessor: boolean
  /** From when on it may start. Earlier turns go first. */
  turn?: number | undefined
  /** When it has got that turn. */
  turnAt: number
  isRetry?: boolean
  /** From when on the work is late that it stands for. */
  since: number
  /** It has replaced a job that had failed, or one that had done so. */
  isFailing?: boolean
  /** Its handler never runs again. Only `onDead` is left. */
  isDying?: boolean
}

interface Fates {
  /** Oldest first. */
  deaths: Job[]
  /** The last of the deaths, until it is revived. */
  latest?: Job | undefined
  done?: Job
  hasSucceededLast?: boolean
}

/** Workers learn of a turn within this time. Until then, another job may overtake it. */
const NOTICE_MS = 60

export class QueueModel {
  now = 0
  isPaused = false
  /** The jobs of a group are in their order. */
  readonly jobs: Job[] = []
  readonly fates = new Map<string, Fates>()
  readonly #options: Options
  #claims = 0

  constructor (options: Options) {
    this.#options = options
  }

  // Calls

  add (given: NewJob, { delayMs = 0, replace = false } = {}): { added: boolean, replaced?: true } {
    const job = this.#create(given, delayMs)
    const [holder, successor] = this.#withId(job.id)
    if (holder === undefined) this.#append(job)
    else if (!replace && (holder.isDying !== true || successor !== undefined)) return { added: false }
    else if (holder.state === 'waiting' && holder.isDying !== true) this.#replace(holder, job, this.#isDue(holder))
    else if (successor === undefined) this.jobs.push({ ...job, isSuccessor: true })
    else {
      const dueAt = job.isDelayed || successor.isDelayed ? job.dueAt : successor.dueAt
      const index = this.#remove(successor)
      this.jobs.splice(successor.group === job.group ? index : Infinity, 0, { ...job, dueAt, isSuccessor: true })
    }
    const isReplaced = successor !== undefined || (holder?.state === 'waiting' && holder.isDying !== true)
    return isReplaced ? { added: true, replaced: true } : { added: true }
  }

  cancel (id: string): boolean {
    const found = this.#withId(id).filter(job => job.state === 'waiting' && job.isDying !== true)
    for (const job of found) this.#end(job)
    return found.length > 0
  }

  runNow (id: string): boolean {
    const found = this.#withId(id).filter(job => job.state === 'waiting')
    for (const job of found) {
      Object.assign(job, { dueAt: Math.min(job.dueAt, this.now), isDelayed: false })
      if (job.turn !== undefined && !this.#isDue(job)) this.#giveTurn(job, this.now, job.since)
    }
    return found.length > 0
  }

  revive (id: string): boolean {
    const fates = this.#fatesOf(id)
    if (fates.latest === undefined || this.#withId(id).length > 0) return false
    this.#append(this.#create(fates.deaths.pop() as Job, 0))
    fates.latest = undefined
    return true
  }

  deleteDead (id: string): boolean {
    const fates = this.#fatesOf(id)
    fates.latest = undefined
    return fates.deaths.splice(0).length > 0
  }

  // Workers

  /** Returns the rule that this claim breaks, or null. The next step of a job that is dying is `die()`. */
  claim (job: Job): string | null {
    const ready = this.#ready()
    const ordinary = ready.filter(other => !isSuspect(other) && other.turnAt < this.now - NOTICE_MS)
    if (!ready.includes(job)) return 'Only a job whose turn has come starts, unless a pause or the rate forbids it'
    if (!isSuspect(job) && ordinary.some(other => goesBefore(other, job))) return 'Jobs start in their order'
    this.#claims++
    job.state = 'running'
    job.isDying ||= job.attempts - job.excused >= this.#options.attempts
    if (job.isDying) return null
    if (job.excused > 0 && job.attempts + 1 >= this.#options.attempts) job.excused--
    else job.attempts++
    return null
  }

  succeed (job: Job): void {
    Object.assign(this.#fatesOf(job.id), { hasSucceededLast: true }, this.#options.keepsDone && { done: job })
    this.#end(job)
  }

  /** `onDeadFails` matters if this is the end of the job. */
  fail (job: Job, { isPermanent = false, onDeadFails = false }): void {
    const spent = job.attempts - job.excused
    job.crashes = 0
    job.isDying = isPermanent || spent >= this.#options.attempts
    if (job.isDying && !onDeadFails) this.die(job)
    else this.#waitAgain(job, this.#options.backoffMs)
  }

  die (job: Job): void {
    const fates = this.#fatesOf(job.id)
    Object.assign(fates, { deaths: [...fates.deaths, job], latest: job, hasSucceededLast: false })
    this.#end(job)
  }

  /** The handler has thrown `RetryLater`. */
  postpone (job: Job, delayMs: number): void {
    job.attempts--
    job.crashes = 0
    this.#waitAgain(job, delayMs)
  }

  /** Its worker has closed. */
  giveBack (job: Job): void {
    job.attempts--
    this.#waitAgain(job)
  }

  /** The process has died that ran these jobs. */
  crash (jobs: readonly Job[]): void {
    for (const job of jobs) {
      const isLast = job.attempts >= this.#options.attempts
      if (this.#options.retrySharedCrashes && jobs.length > 1) {
        Object.assign(job, { excused: job.excused + 1, crashes: job.crashes + 1 })
      } else Object.assign(job, { excused: 0, crashes: isLast ? 0 : job.crashes + 1, isDying: isLast })
      this.#waitAgain(job)
    }
  }

  // Reports

  /** The jobs that a worker with free slots has to claim. Suspects may have to wait for others, or others for them. */
  overdue (): Job[] {
    return this.jobs.some(isSuspect) ? [] : this.#ready()
  }

  get (id: string): { state: string, job: Job } | undefined {
    const [holder, successor] = this.#withId(id)
    const job = holder?.isDying === true ? successor ?? holder : holder
    if (job !== undefined) return { state: job.state, job }
    const { latest, done, hasSucceededLast } = this.#fatesOf(id)
    if (latest !== undefined && hasSucceededLast !== true) return { state: 'dead', job: latest }
    return done && { state: 'done', job: done }
  }

  list (state: 'waiting' | 'running' | 'dead' | 'done'): Job[] {
    if (state === 'waiting' || state === 'running') return this.jobs.filter(job => job.state === state)
    return [...this.fates.values()].flatMap(({ deaths, done }) => state === 'dead' ? deaths : done ?? [])
  }

  dead (): Job[] {
    return [...this.fates.values()].flatMap(({ latest }) => latest ?? [])
  }

  counts (): { waiting: number, running: number, dead: number, oldestDueMs: number } {
    return {
      waiting: this.list('waiting').length,
      running: this.list('running').length,
      dead: this.dead().flatMap(({ id }) => this.#fatesOf(id).deaths).length,
      oldestDueMs: Math.max(0, ...this.jobs.map(job => this.now - this.#lateFrom(job)))
    }
  }

  // Rules

  #lateFrom (job: Job): number {
    const waitsInGroup = job.group !== undefined && this.#groupOf(job).includes(job)
    if (job.turn === undefined) return job.isSuccessor && !waitsInGroup ? job.dueAt : Infinity
    const holdsUpOthers = this.#groupOf(job).length > 1
    if (holdsUpOthers || job.isFailing === true) return job.since
    if (job.state === 'running') return Infinity
    return job.group !== undefined && job.isRetry !== true ? job.since : job.turn
  }

  #ready (): Job[] {
    const mayClaim = !this.isPaused && this.#claims < this.#options.rateMax
    return mayClaim ? this.jobs.filter(job => job.state === 'waiting' && this.#isDue(job)) : []
  }

  /** A job that would wait again is replaced by its successor, unless it has to die. */
  #waitAgain (job: Job, delayMs?: number): void {
    const [, successor] = this.#withId(job.id)
    job.state = 'waiting'
    job.turnAt = this.now
    if (successor !== undefined && job.isDying !== true) {
      this.#remove(successor)
      this.#replace(job, { ...successor, isSuccessor: false }, delayMs === undefined)
    } else if (delayMs !== undefined) {
      this.#giveTurn(job, this.now + delayMs, job.since)
      job.isRetry = true
    }
  }

  /** Within the same group, a replacement has the old job's place. */
  #replace (old: Job, job: Job, keepsTurn: boolean): void {
    if (old.group !== job.group) {
      this.#end(old)
      return this.#append(job)
    }
    this.jobs.splice(this.#remove(old), 0, job)
    if (old.turn === undefined) {
      if (!job.isDelayed && !old.isDelayed) job.dueAt = old.dueAt
      return
    }
    if (job.isDelayed && job.dueAt > this.now) return this.#giveTurn(job, job.dueAt)
    const hasOldTurn = keepsTurn && !job.isDelayed
    const since = old.group !== undefined || old.isFailing === true ? old.since : Infinity
    this.#giveTurn(job, hasOldTurn ? old.turn : this.now, since)
    job.isRetry = hasOldTurn && old.isRetry === true
    job.isFailing = old.isFailing === true || old.attempts > 0
  }

  #append (job: Job): void {
    this.jobs.push(job)
    if (!job.isDelayed) job.dueAt = this.now
    if (this.#groupOf(job)[0] === job) this.#giveTurn(job, Math.max(this.now, job.dueAt))
  }

  /** The job's id passes to its successor, and its group to the next job, which is due no earlier than it was. */
  #end (job: Job): void {
    const [, successor] = this.#withId(job.id)
    const [, next] = this.#groupOf(job)
    this.#remove(job)
    if (job.turn !== undefined && next !== undefined) {
      this.#giveTurn(next, Math.max(this.now, next.dueAt), Math.max(next.dueAt, job.since))
    }
    if (successor === undefined || successor === job) return
    successor.isSuccessor = false
    if (job.group !== undefined && successor.group === job.group) return
    this.#remove(successor)
    this.#append(successor)
  }

  #giveTurn (job: Job, turn: number, since = Infinity): void {
    Object.assign(job, { turn, turnAt: Math.max(this.now, turn), since: Math.min(since, turn), isRetry: false })
  }

  /** In their order. A successor joins a group other than its holder's only when it gets the id. */
  #groupOf (job: Job): Job[] {
    if (job.group === undefined) return [job]
    return this.jobs.filter(({ id, group, isSuccessor }) =>
      group === job.group && (!isSuccessor || this.#withId(id)[0]?.group === group))
  }

  #withId (id: string): Job[] {
    return this.jobs.filter(job => job.id === id).sort((a, b) => Number(a.isSuccessor) - Number(b.isSuccessor))
  }

  #isDue ({ turn = Infinity }: Job): boolean { return turn <= this.now }

  #create ({ name, id, group, priority }: NewJob, delayMs: number): Job {
    const times = { dueAt: this.now + delayMs, isDelayed: delayMs > 0, turnAt: Infinity, since: Infinity }
    const counts = { attempts: 0, excused: 0, crashes: 0 }
    return { name, id, group, priority, state: 'waiting', isSuccessor: false, ...counts, ...times }
  }

  /** Returns the index that the job had. */
  #remove (job: Job): number {
    const index = this.jobs.indexOf(job)
    this.jobs.splice(index, 1)
    return index
  }

  #fatesOf (id: string): Fates {
    return this.fates.get(id) ?? this.fates.set(id, { deaths: [] }).get(id) as Fates
  }
}

const isSuspect = ({ crashes }: Job): boolean => crashes >= 2

function goesBefore ({ priority: a = 0, turn: first = 0 }: Job, { priority: b = 0, turn: second = 0 }: Job): boolean {
  return a > b || (a === b && first < second - NOTICE_MS)
}
