/** Takes the place of autopilot's part of the core. The option is refused in a browser, so no code makes one. */
export class CoreAutopilot {}
