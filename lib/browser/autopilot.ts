/** Takes the place of autopilot. The option is refused in a browser, so no code makes one. */
export class Autopilot {}

export const needsAutopilot = (): boolean => false
