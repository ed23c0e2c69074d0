import type * as advice from '../store/system-advice.ts'

export const systemAdvice: typeof advice.systemAdvice = reason =>
  /quota/i.test(reason) ? 'The browser gives this site no more space.' : ''
