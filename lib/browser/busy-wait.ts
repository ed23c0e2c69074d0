/** Takes the place of the wait for a directory and a port, which a browser does not have. */
export class BusyWait {
  readonly waitingFor = ''

  open<Result> (open: () => Promise<Result>): Promise<Result> { return open() }

  listen<Result> (listen: () => Promise<Result>): Promise<Result> { return listen() }
}
