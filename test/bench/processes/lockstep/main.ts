/** The process of one build in the scenario `counts`. */
import { serve } from '../serve.ts'
import { startMeter } from './meter.ts'

serve({ ...await startMeter(JSON.parse(process.argv[2] as string)) })
