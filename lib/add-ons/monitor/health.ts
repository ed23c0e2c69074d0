/** `'fair'`: a person should look at it, but it can wait. */
export type Health = 'good' | 'fair' | 'bad'

export interface Remark {
  health: Health
  text: string
}
