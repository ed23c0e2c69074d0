import * as fc from 'fast-check'
import test from 'tape'
import { barsOf, drawChart } from '../../bench/report/chart.ts'
import { logScale } from '../../bench/report/scale.ts'

const timeout = 30_000

test('ticks are round and surround all values', { timeout }, async (t) => {
  t.same(logScale([3, 700], 0, 1).ticks, [2, 5, 10, 20, 50, 100, 200, 500, 1000])
  t.same(logScale([0.004, 0.03], 0, 1).ticks, [0.002, 0.005, 0.01, 0.02, 0.05])
  t.same(logScale([10, 10], 0, 1).ticks, [10, 20], 'one value needs two ticks')
  t.same(logScale([1, 100], 0, 1).ticks, [1, 2, 5, 10, 20, 50, 100])
})

test('a scale is even in the logarithm', { timeout }, async (t) => {
  const scale = logScale([1, 10_000], 100, 500)
  t.same([1, 10, 100, 1000, 10_000].map((value) => Math.round(scale(value))), [100, 200, 300, 400, 500])
  const upwards = logScale([1, 100], 300, 100)
  t.same([1, 10, 100].map((value) => Math.round(upwards(value))), [300, 200, 100])
})

test('no value is drawn outside', { timeout }, async (t) => {
  await fc.assert(fc.property(fc.array(fc.double({ min: 1e-6, max: 1e9, noNaN: true }), { minLength: 1, maxLength: 20 }), (values) => {
    const scale = logScale(values, 0, 1)
    return values.every((value) => scale(value) > -1e-9 && scale(value) < 1 + 1e-9)
  }))
  t.pass()
})

const runs = [{
  compare: [
    { name: 'put-1: tree', values: { perSecond: 300, p99Ms: 8 } },
    { name: 'put-1: etcd', values: { perSecond: 100, p99Ms: 2 } },
    { name: 'put-1: 9eaaaaf', values: { perSecond: 200, p99Ms: 2 } }
  ]
}]

test('a bar is above 1 for a higher rate, and below 1 for a longer latency', { timeout }, async (t) => {
  t.same(barsOf(runs), [{ label: 'put, c=1, against etcd', factor: 3 }, { label: 'p99 of put, c=1, against etcd', factor: 0.25 }])
})

test('a chart has its bars, and says which run it shows', { timeout }, async (t) => {
  const svg = drawChart(runs, 'a < b')!
  t.same(svg.match(/(?<=<rect class=")\w+/g), ['better', 'worse'])
  t.match(svg, />a &lt; b</)
  t.notOk(/NaN|undefined/.test(svg))
  t.equal(drawChart([{}], ''), null, 'without a peer there is none')
})
