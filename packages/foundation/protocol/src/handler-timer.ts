/** Lets `troupe bench --explain` time the user's handlers, which run inside the steps of a composed core. */

/** Measures the time of each handler. Calls can be nested. */
export interface HandlerTimer {
  /** @param isResumed whether a generator continues, which is not another call */
  enter(handler: string, isResumed?: boolean): void;
  /** Ends the last `enter` that has not ended. */
  exit(): void;
}

/** The timer of this thread. Only a benchmark's process sets it, and it cannot affect a core. */
export const handlerTiming: { timer: HandlerTimer | undefined } = { timer: undefined };
