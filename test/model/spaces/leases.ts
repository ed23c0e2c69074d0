/** Leases, with one member that reads while the views change. spec/model/README.md has the reductions. */
import { LeaseModel } from '../../../spec/model/leases.ts'
import type { Id } from '../../../spec/model/model.ts'
import type { Progress, View } from '../../../spec/model/views.ts'
import { describe } from '../describe.ts'
import type { Move, Space, Step } from '../search.ts'
import { checkAncestry, checkOldViews } from './ancestry.ts'
import { bits, draftOfViews, finish } from './keys.ts'
import type { Bounds } from './moves.ts'
import { acceptMoves, found, isJustProposed, proposals, range, subsets } from './moves.ts'

const reader: Id = 0

type Steps = Array<Step<LeaseModel>>

interface LeaseBounds extends Bounds {
  /** How long a lease lasts. */
  readonly ticks: number
}

export function leaseSpace (bounds: LeaseBounds): Space<LeaseModel> {
  const ids = range(bounds.nodes)
  const others = ids.filter(id => id !== reader)
  const promiserSets = subsets(ids).filter(({ length }) => 2 * length > (bounds.membersMin ?? bounds.nodes))
  const epochOf = (model: LeaseModel): number => Math.max(...ids.map(id => model.disk(id).promised))
  /** Null between the promises of an epoch and its proposal. */
  const currentView = (model: LeaseModel): View | null => {
    const { view } = model.progress.at(-1) as Progress
    return view.epoch === epochOf(model) ? view : null
  }
  const promisersOf = (model: LeaseModel): Id[] => ids.filter(id => model.disk(id).promised === epochOf(model))
  const readersView = (model: LeaseModel): View =>
    (model.progress.find(({ view }) => view.epoch === model.disk(reader).installed) as Progress).view

  function proposalMoves (model: LeaseModel): Array<Move<LeaseModel>> {
    return proposals(model, bounds, epochOf(model), promisersOf(model))
      .flatMap(proposal => [proposal, { ...proposal, isLeaseFree: true }])
      .map(proposal => [['propose', proposal]])
  }

  function leaseMoves (model: LeaseModel, current: View): Array<Move<LeaseModel>> {
    const view = readersView(model)
    if (!model.isIn(reader, view) || view.isLeaseFree) return []
    const moves: Array<Move<LeaseModel>> = [[['tick']]]
    for (const id of others.filter(id => view.members.includes(id))) {
      moves.push([['grant', id, reader, view.epoch, model.now]])
      if ((model.memory(id).granted[reader] ?? 0) > model.now) moves.push([['restart', id]], [['release', id, reader]])
    }
    for (const epoch of [current.epoch, current.epoch + 1]) if (epoch > view.epoch) moves.push([['announce', reader, epoch]])
    return moves
  }

  function viewMoves (model: LeaseModel, view: View): Array<Move<LeaseModel>> {
    if (model.of(view).opened === null) {
      const participants = bounds.areAllLive === true ? view.live.filter(id => id !== view.coordinator) : []
      return [[['open', view], ...participants.map((id): Step<LeaseModel> => ['install', id, view])]]
    }
    const missing = view.live.filter(id => model.disk(id).installed < view.epoch)
    const moves = missing.map((id): Steps => [['install', id, view]])
    if (!model.hasWaited(view)) {
      const announcers = others.filter(id => id !== view.coordinator)
      moves.push([...announcers.map((id): Step<LeaseModel> => ['announce', id, view.epoch]), ['endWait', view]])
    }
    // A write without the reader, and then its read. The rules must allow this move in no state.
    if (missing.length === 0 && !view.live.includes(reader)) {
      const votes = view.live.flatMap((id): Steps => [['append', id, view, 1], ['vote', id, view, 1]])
      moves.push([['prepare', view], ...votes, ['commit', view, 1], ['read', reader, readersView(model)]])
    }
    return moves
  }

  /** Opens an earlier lease-free view, in which the reader could then read. The rules must allow these moves in no state. */
  function lateOpenings (model: LeaseModel, current: View): Array<Move<LeaseModel>> {
    return model.progress
      .filter(({ view, isChosen, opened }) => view !== current && view.isLeaseFree && isChosen && opened === null &&
        model.disk(view.coordinator).promised > view.epoch)
      .map(({ view }) => [['open', view], ['install', reader, view]])
  }

  /** Once the reader has promised, time can take nothing from it. So all waits may as well end first. */
  function promiseMove (model: LeaseModel, promisers: readonly Id[], epoch: number): Steps {
    const ticks = promisers.includes(reader) && model.memories.length > 0 ? range(bounds.ticks) : []
    return [...ticks.map((): Step<LeaseModel> => ['tick']), ...promisers.map((id): Step<LeaseModel> => ['promise', id, epoch])]
  }

  return {
    Model: LeaseModel,
    epochOf,
    describe,
    isPassing: isJustProposed,
    checkState: model => currentView(model) === null ? checkAncestry(model, ids) : null,
    checkMove: (model, move) => checkOldViews(model, ids, move),

    setUp (model) {
      model.leaseTime = bounds.ticks
      found(model)
    },

    moves (model) {
      const view = currentView(model)
      if (view === null) return proposalMoves(model)
      if (isJustProposed(model)) return acceptMoves(promisersOf(model), view)
      const promises = view.epoch < bounds.epochs ? promiserSets : []
      return leaseMoves(model, view).concat(
        viewMoves(model, view),
        lateOpenings(model, view),
        promises.map(promisers => promiseMove(model, promisers, view.epoch + 1))
      )
    },

    key (model) {
      const epoch = epochOf(model)
      const own = readersView(model)
      const isIn = model.isIn(reader, own)
      const left = (until = 0): number => Math.max(0, until - model.now)
      const current = currentView(model)
      const draft = draftOfViews(model, ids, current)
      // The first of them is the newest chosen view. No other can be opened, or have its members changed.
      const chosen = draft.views[0] as View
      draft.numbers.push(bits(isIn, isIn && own.isLeaseFree, own === current), left(model.waits[chosen.index]))
      draft.numbers.push(Math.max(0, (model.announced[reader] ?? 0) - epoch + 1))
      for (const view of draft.views) draft.numbers.push(bits(view.isLeaseFree))
      for (const [id, { numbers }] of draft.rows.entries()) {
        const { promised, installed } = model.disk(id)
        const { granted, unknownUntil } = model.memory(id)
        const lease = model.memory(reader).held[id]
        numbers.push(bits(id === reader, current === null && promised === epoch, chosen.live.includes(id)))
        numbers.push(isIn && !own.isLeaseFree ? bits(promised <= own.epoch, own.members.includes(id)) : 0)
        numbers.push(left(granted[reader]), left(unknownUntil), lease?.epoch === own.epoch ? left(lease.until) : 0)
        for (const view of draft.views) numbers.push(bits(view.isLeaseFree && view.coordinator === id && installed < view.epoch))
      }
      return finish(draft)
    }
  }
}
