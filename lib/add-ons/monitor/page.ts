import { createHash } from 'node:crypto'
import { describeAbsence } from './absence.ts'
import type { ActiveLock, ActiveLocks } from './active-locks.ts'
import { noActiveLocks } from './active-locks.ts'
import { latencyChart, rateChart } from './chart.ts'
import type { ExchangeReport } from './exchange-report.ts'
import type { OwnLink } from './exchanges.ts'
import { formatLastContact } from './exchanges.ts'
import { counted, decimal, duration, sinceOf, size, timeOf } from './format.ts'
import type { Health, Remark } from './health.ts'
import { worstOf } from './health.ts'
import { Html, html } from './html.ts'
import { describeObservers } from './observers.ts'
import type { ProgramReport } from './program.ts'
import type { QueueReport } from './queues.ts'
import { OVERDUE_MS } from './queues.ts'
import type { NodeReport, Status } from './report.ts'
import { describeState, isKnownToCoordinate } from './report.ts'
import { describeLastScrub } from './scrub.ts'
import type { Self } from './self.ts'
import type { Told } from './event-log.ts'

const HEADLINE_MAX = 80
const EVENTS_SHOWN = 20
/** Includes the collapsed events. */
const EVENTS_MAX = 200
const NO_DETAILS = "No details: this member's monitor did not respond, or is not listed in 'others' or --monitors."
const UNKNOWN_ROLE: Remark = { health: 'fair', text: 'unknown to this node' }
const NO_STANDBY: Remark = { health: 'fair', text: 'would not take over' }

export const colors = `
:root { color-scheme: light dark; --text: #1d2329; --soft: #5d6873; --back: #f4f5f7; --card: #fff; --line: #d9dde2;
  --good: #17803d; --fair: #9a6200; --bad: #c62828; --one: #2563c9; --two: #b4540a }
@media (prefers-color-scheme: dark) { :root {
  --text: #e6e9ec; --soft: #9aa5b1; --back: #14171a; --card: #1e2327; --line: #343b42;
  --good: #4cc38a; --fair: #e5a93c; --bad: #ff7b72; --one: #6ea8fe; --two: #f0935a } }`

const style = `${colors}
* { box-sizing: border-box; margin: 0 }
body { font: 15px/1.5 system-ui, sans-serif; color: var(--text); background: var(--back);
  max-width: 68rem; margin: auto; padding: 1.25rem 1rem 3rem }
h1 { font-size: 1.35rem; line-height: 1.3; overflow-wrap: anywhere }
h2 { font-size: .95rem; margin: 1.75rem 0 .6rem }
.good { color: var(--good) } .fair { color: var(--fair) } .bad { color: var(--bad) } .soft { color: var(--soft) }
#data { display: block; width: fit-content; margin-left: auto; color: var(--one) }
#lost { background: var(--bad); color: var(--card); padding: .5rem .8rem; border-radius: .4rem; margin-bottom: 1rem }
#lost { position: sticky; top: .5rem; z-index: 1 }
#lost:not([hidden]) ~ main { filter: grayscale(1) }
.cards { display: grid; grid-template-columns: repeat(auto-fill, minmax(min(100%, 19rem), 1fr)); gap: .8rem }
.cards > * { background: var(--card); border: 1px solid var(--line); border-radius: .6rem;
  padding: .8rem 1rem; min-width: 0; overflow-wrap: anywhere }
.cards h3 { font-size: 1.05rem; display: flex; gap: .5rem; align-items: baseline; flex-wrap: wrap }
.tag { font-size: .75rem; font-weight: 500; border: 1px solid var(--line); border-radius: 1rem;
  padding: 0 .5rem; color: var(--soft) }
dl { display: grid; grid-template-columns: auto 1fr; gap: 0 1rem; margin-top: .4rem; font-size: .9rem }
dt { color: var(--soft) }
dd { text-align: right; font-variant-numeric: tabular-nums }
.link { font-size: .85rem; margin-top: .4rem; padding-top: .4rem; border-top: 1px solid var(--line) }
p + .cards { margin-top: .4rem }
.note { font-size: .85rem; margin-top: .4rem }
header p { overflow-wrap: anywhere }
progress { width: 100%; accent-color: var(--fair) }
.charts { grid-template-columns: repeat(auto-fit, minmax(min(100%, 24rem), 1fr)) }
figcaption { display: flex; flex-wrap: wrap; justify-content: space-between; gap: 0 1rem;
  font-variant-numeric: tabular-nums }
.plot { padding: .9rem .3rem 1.3rem 3.3rem }
svg { overflow: visible } .plot > svg { width: 100%; height: 7.5rem; display: block }
line { stroke: var(--line) } text { fill: var(--soft); font-size: .72rem }
path { fill: none; stroke: var(--one); stroke-width: 2; vector-effect: non-scaling-stroke; stroke-linejoin: round;
  stroke-linecap: round }
path + path { stroke: var(--two) } .one, .two { white-space: nowrap; color: var(--one) }
.two { color: var(--two); margin-left: .6rem }
ol { list-style: none; padding: 0; font-size: .9rem }
li { display: flex; gap: 1rem; padding: .25rem 0; border-top: 1px solid var(--line); overflow-wrap: anywhere }
.when { color: var(--soft); font-variant-numeric: tabular-nums; white-space: nowrap } a { color: inherit }
summary { color: var(--soft); font-size: .9rem; padding: .25rem 0; cursor: pointer }
`

/**
 * Refreshes the page by patching only changed nodes, which preserves selection and focus. Nodes are paired by their
 * position, so each optional section has a wrapper. A background tab, which shows only its title, polls once a minute.
 */
const script = `
const lost = document.getElementById('lost')
const link = document.getElementById('data')
if (link !== null) link.href = location.href.replace(/[/]?([?#].*)?$/, '/admin/')
let asked = Date.now()
const change = (old, next) => {
  if (old.nodeName !== next.nodeName) return old.replaceWith(next)
  const [parts, others] = [[...old.childNodes], [...next.childNodes]]
  for (const { name } of [...old.attributes ?? []]) {
    if (name !== 'open' && !next.hasAttribute(name)) old.removeAttribute(name)
  }
  for (const { name, value } of next.attributes ?? []) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value)
  }
  if (old.nodeType === Node.TEXT_NODE && old.data !== next.data) old.data = next.data
  parts.forEach((part, i) => { i < others.length ? change(part, others[i]) : part.remove() })
  for (const added of others.slice(parts.length)) old.append(added)
}
const update = async () => {
  if (document.hidden && Date.now() - asked < 60000) return
  asked = Date.now()
  try {
    const response = await fetch(location.href, { cache: 'no-store', signal: AbortSignal.timeout(10000) })
    if (!response.ok) throw new Error(response.statusText)
    const page = new DOMParser().parseFromString(await response.text(), 'text/html')
    change(document.querySelector('main'), page.querySelector('main'))
    change(lost, page.getElementById('lost'))
    document.title = page.title
  } catch {
    lost.hidden = false
    document.title = '■ No answer from ' + location.host
  }
}
const run = () => { update().finally(() => { setTimeout(run, 2000) }) }
setTimeout(run, 2000)
document.addEventListener('visibilitychange', update)
`

const hash = (text: string): string => `'sha256-${createHash('sha256').update(text).digest('base64')}'`

/** Builds a Content Security Policy that allows only the page's own inline style and script. */
export function policyOf (style: string, script: string): string {
  return `default-src 'none'; style-src ${hash(style)}; script-src ${hash(script)}; ` +
    "connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'"
}

export const policy = policyOf(style, script)

const signs: Record<Health, string> = { good: '●', fair: '▲', bad: '■' }

export function page (status: Status, hasDataPage = false, active = noActiveLocks): string {
  const { at, name, summary, blockedSince, remarks, nodes, exchanges, history, events } = status
  const { observerLags = [], queues = [] } = status
  const latest = events.slice(-EVENTS_MAX).reverse()
  return html`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<link rel="icon" href="data:,">
<title>${signs[worstOf([summary, ...remarks])]} ${name}: ${summary.text}</title>
<style>${new Html(style)}</style>
<p id="lost" role="alert" hidden>This node is not responding. This is its last known state.${
  otherPages(status)}</p>
${hasDataPage ? html`<a id="data" href="admin/">Browse data</a>` : null}<main>
<header>${headline(summary)}
<p>${blockedSince == null ? status.failureTolerance?.text ?? null : `Since ${sinceOf(blockedSince, at)}`}</p>
${remarks.map(one => html`<p>${remark(one)}</p>`)}
<p class="soft">Reported by node "${name}" at ${timeOf(at)} UTC</p></header>
<div>${status.program === undefined ? null : programSection(status.program, nodes)}</div>
<section><h2>Members</h2><div class="cards">${nodes.map(node => card(node, at))}</div>
${observerLags.length === 0 ? null : html`<p>${describeObservers(observerLags, 'connected observer')}</p>`}
</section>
<div>${activeSection(active, status)}</div>
<div>${exchanges.length === 0
  ? null
  : html`<section><h2>Exchanges</h2><div class="cards">${exchanges.map(exchangeCard)}</div></section>`}</div>
<div>${queues.length === 0
  ? null
  : html`<section><h2>Queues</h2><div class="cards">${queues.map(queueCard)}</div></section>`}</div>
<section><h2>Last ten minutes (UTC)</h2><div class="cards charts">
${rateChart(name, at, history)}
${latencyChart(name, at, history)}
</div></section>
<section><h2>Recent events (UTC)</h2>${eventList(latest.slice(0, EVENTS_SHOWN), at)}${
  latest.length <= EVENTS_SHOWN
    ? null
    : html`<details><summary>Earlier events</summary>${eventList(latest.slice(EVENTS_SHOWN), at)}</details>`}</section>
</main>
<script>${new Html(script)}</script>
`.markup
}

/** Links to the other members' pages, for when this one no longer responds. */
function otherPages ({ id: own, nodes }: Status): Html | null {
  const others = nodes.filter(({ id, url }) => id !== own && url !== '')
  if (others.length === 0) return null
  return html` Try ${others.map(({ name, url }, i) => html`${i === 0 ? '' : ' or '}<a href="${url}">${name}</a>`)}.`
}

/** A failover takes less than a second, so times have milliseconds. */
function eventList (events: readonly Told[], now: number): Html {
  return html`<ol>${events.map(({ at, text }) => {
    const iso = new Date(at).toISOString()
    return html`<li><span class="when"><time datetime="${iso}">${timeOf(at, now)}</time><small>${
      iso.slice(-5, -1)}</small></span><span>${text}</span></li>`
  })}</ol>`
}

/** In a long text, the reason or the further sentences go below the heading. */
function headline ({ health, text }: Remark): Html {
  const end = text.length > HEADLINE_MAX ? text.search(/[:.] /) : -1
  const [heading, reason] = end === -1 ? [text, ''] : [text.slice(0, end + 1), text.slice(end + 2)]
  return html`<h1>${remark({ health, text: heading })}</h1><p>${reason}</p>`
}

function remark ({ health, text }: Remark): Html {
  return html`<span class="${health}">${signs[health]}</span> ${text}`
}

function card (node: NodeReport, now: number): Html {
  const { name, role, health, live, connected, absence, behind, self, url } = node
  const tags = [...isKnownToCoordinate(node) ? ['coordinator'] : [], ...role === 'witness' ? ['witness'] : []]
  return html`<article data-node="${name}"><h3><span class="${health}">${signs[health]}</span>
${url === '' ? name : html`<a href="${url}">${name}</a>`} ${tags.map(tag => html`<span class="tag">${tag}</span>`)}</h3>
<p class="${health === 'good' ? 'soft' : health}">${describeState(node)}</p>
<p>${absence == null ? null : describeAbsence(absence, connected, now)}</p>
${self !== null && self.sync !== '' ? html`<progress max="1" value="${self.syncDone}"></progress>` : null}
<dl>${behind > 0 ? fact('behind by', counted(behind, 'write')) : null}${
  self !== null && (live || connected) ? facts(self) : null}</dl>
<p class="note soft">${self === null && health !== 'bad' ? NO_DETAILS : null}</p></article>`
}

function facts (self: Self): Html[] {
  const { waitingWrites, waitingBytes, p99Ms, diskBusyMs, diskFree, diskSize, logBytes, version } = self
  const { transactions = 0, transactionRetries: retries = 0 } = self
  const free = diskSize === 0 ? 'responsive' : `${size(diskFree)} free`
  const disk = diskBusyMs >= 1000 ? `busy for ${duration(diskBusyMs)}` : free
  return [
    fact('pending', waitingWrites === 0 ? 'no writes' : `${counted(waitingWrites, 'write')} (${size(waitingBytes)})`),
    fact('p99 write latency', p99Ms === 0 ? '–' : duration(p99Ms)),
    ...transactions === 0 ? [] : [fact('transactions', decimal(transactions)), fact('retries', decimal(retries))],
    ...self.clients === undefined ? [] : [fact('clients', decimal(self.clients))],
    fact('disk', disk),
    fact('log size', size(logBytes)),
    fact('last scrub', describeLastScrub(self.scrub)),
    fact('version', version)
  ]
}

/** Has a card for each member, so that one which could not take over stands out. */
function programSection (program: ProgramReport | null, nodes: readonly NodeReport[]): Html {
  const members = nodes.filter(({ role }) => role === 'member')
  return html`<section><h2>Program</h2><div class="cards">${members.map(node => {
    const { name } = node
    const role = program === null ? UNKNOWN_ROLE : roleOf(name, program)
    const { health, text } = role
    const reason = program !== null && role === NO_STANDBY ? whyNoStandby(node, program) : null
    return html`<article data-program="${name}"><h3><span class="${health}">${signs[health]}</span> ${name}</h3>
<p class="${health === 'good' ? 'soft' : health}">${text}</p><p class="note soft">${reason}</p></article>`
  })}</div></section>`
}

function whyNoStandby ({ name, live }: NodeReport, { pinnedTo }: ProgramReport): string {
  if (pinnedTo !== null) return `The program is pinned to ${pinnedTo}.`
  return live ? `The log of ${name} has the reason, unless it runs with --node-only.` : 'Its node is not live.'
}

function roleOf (name: string, program: ProgramReport): Remark {
  const { state, machine, standbys, pinnedTo, stop, awaitsRecovery, isRateLimited } = program
  if (name === stop?.scriptOn) return { health: 'fair', text: 'runs a script' }
  if (stop !== null && name !== machine && name !== pinnedTo) return { health: 'fair', text: 'stopped' }
  const role = name !== machine ? 'not running' : `active, ${state}`
  if (name === pinnedTo) return { health: 'bad', text: `${role}, pinned here` }
  if (name === machine && (state === 'unhealthy' || awaitsRecovery)) return { health: 'bad', text: role }
  if (name === machine && isRateLimited) return { health: 'fair', text: `${role}, health unknown` }
  if (name === machine) return { health: state === 'running' ? 'good' : 'fair', text: role }
  if (machine === null && state === 'starting') return { health: 'fair', text: role }
  return standbys.includes(name) ? { health: 'good', text: 'standby' } : NO_STANDBY
}

function activeSection ({ locks: all, warning, isStale = false, program }: ActiveLocks, status: Status): Html | null {
  const hasProgram = status.program !== undefined
  const locks = hasProgram ? all.filter(lock => lock !== program) : all
  if (locks.length === 0 && (warning === '' || hasProgram)) return null
  return html`<section><h2>Active processes</h2>
<p>${warning === '' ? null : remark({ health: 'fair', text: warning })}</p>
<div class="cards">${locks.map(lock => activeCard(lock, status, isStale))}</div>
<p class="note soft">Each card is one lock of runActive(). To see the locks' names, use the admin token with
quorum-level locks or the data page.</p></section>`
}

function activeCard ({ holder, standbys }: ActiveLock, status: Status, isStale: boolean): Html {
  const known = [...status.nodes, ...status.observerLags ?? [], status].find(({ id }) => id === holder)
  const name = holder === null ? 'a client' : known?.name ?? holder.slice(0, 8)
  const unwell = status.nodes.find(({ id, health }) => id === holder && health !== 'good')
  const tag = isStale || unwell?.health === 'bad' ? 'last known holder' : 'active'
  const waiting = isStale ? 'standbys unknown' : standbys === 0 ? 'no standby' : counted(standbys, 'standby')
  return html`<article data-active="${name}"><h3>${name} <span class="tag">${tag}</span></h3>
<p>${unwell === undefined ? null : remark({ health: unwell.health, text: describeState(unwell) })}</p>
<p class="${isStale || standbys === 0 ? 'fair' : 'soft'}">${waiting}</p>
</article>`
}

function exchangeCard (exchange: ExchangeReport): Html {
  const { name, node, site, health, state, keys, conflicts, lagMs, errors, links, linkCount, connectedCount } = exchange
  const more = linkCount - links.length
  return html`<article data-exchange="${name}"><h3><span class="${health}">${signs[health]}</span>
${name} <span class="tag">on ${node}</span> <span class="tag">site ${site}</span></h3>
<p class="${health === 'good' ? 'soft' : health}">${state}</p>
<dl>${[
  fact('lag', linkCount === 0 ? '–' : duration(lagMs)),
  fact('last contact', formatLastContact(exchange)),
  fact('links connected', `${decimal(connectedCount)} of ${decimal(linkCount)}`),
  fact('keys', decimal(keys)),
  fact('conflicts', decimal(conflicts)),
  fact('errors since startup', decimal(errors))
]}</dl>${links.map(linkLine)}${more > 0 ? html`<p class="link soft">and ${decimal(more)} more</p>` : null}${
  sitesLine(exchange)}</article>`
}

function queueCard ({ name, sublevel, waiting, running, dead, oldestDueMs, isEstimate, isPaused }: QueueReport): Html {
  const health = dead > 0 || oldestDueMs > OVERDUE_MS ? 'fair' : 'good'
  const tags = [...sublevel.length === 0 ? [] : [`in ${sublevel.join(' > ')}`], ...isEstimate ? ['estimated'] : []]
  if (isPaused === true) tags.push('paused')
  return html`<article data-queue="${name}"><h3><span class="${health}">${signs[health]}</span>
${name} ${tags.map(tag => html`<span class="tag">${tag}</span>`)}</h3>
<dl>${[
  fact('waiting', decimal(waiting)),
  fact('running', decimal(running)),
  fact('dead', decimal(dead)),
  fact('oldest due', oldestDueMs === 0 ? '–' : duration(oldestDueMs))
]}</dl></article>`
}

function sitesLine ({ sites, siteCount }: ExchangeReport): Html | null {
  if (sites.length === 0) return null
  const heard = sites.map(site => `${site.site} ${site.silentMs < 0 ? 'before startup' : formatLastContact(site)}`)
  const more = siteCount > sites.length ? `, and ${decimal(siteCount - sites.length)} more` : ''
  return html`<p class="link soft">last heard: ${heard.join(', ')}${more}</p>`
}

function linkLine (link: OwnLink): Html {
  const { to, connected, lagMs, error } = link
  const trouble = error || (connected ? '' : 'not connected')
  return html`<p class="link">${to}<br><span class="soft">lag ${duration(lagMs)}, last contact ${
    formatLastContact(link)}</span>${trouble === '' ? null : html`<br><span class="fair">${trouble}</span>`}</p>`
}

function fact (name: string, value: string): Html {
  return html`<dt>${name}</dt><dd>${value}</dd>`
}
