/** Prints metrics in the text format of Prometheus. */
import type { Labels, Source } from './metrics.ts'
import { metricsOf, read, samplesOf } from './metrics.ts'

export const contentType = 'text/plain; version=0.0.4; charset=utf-8'

export async function exposition (source: Source): Promise<string> {
  const reading = await read(source)
  return metricsOf(source).map(metric => {
    const { name, help, type } = metric
    const lines = samplesOf(metric, reading).map(({ suffix = '', labels, value }) => {
      return `${name}${suffix}${formatLabels(labels)} ${formatValue(value)}\n`
    })
    return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join('')}`
  }).join('\n')
}

function formatLabels (labels: Labels): string {
  const pairs = Object.entries(labels).map(([name, value]) => {
    return `${name}="${String(value).replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n')}"`
  })
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`
}

function formatValue (value: number): string {
  return value === Infinity ? '+Inf' : value === -Infinity ? '-Inf' : String(Number(value))
}
