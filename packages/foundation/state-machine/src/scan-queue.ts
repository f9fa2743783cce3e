/**
 * Orders the scans of one state. A scan reads the state over several turns, as a snapshot, a backup or a digest does, and a
 * user's `snapshotInTurns` may support only one at a time.
 *
 * A scan that needs the state next does the remaining steps of the earlier ones, so a slow or absent owner cannot block it.
 */

type Work<T> = Generator<void, T, void>;

/** An optional scan throws it when another scan has taken its turn. */
export class ScanInterrupted extends Error {}

interface Scan {
  readonly isOptional: boolean;
  step(): void;
  interrupt(): void;
}

/** @internal */
export class ScanQueue {
  readonly #scans = new Set<Scan>();
  readonly #isOrdered: boolean;

  /** @param isOrdered false for a machine whose scans may overlap. The queue then stays empty. */
  constructor(isOrdered = true) {
    this.#isOrdered = isOrdered;
  }

  get isEmpty(): boolean {
    return this.#scans.size === 0;
  }

  /** Whether a scan is in progress that cannot be interrupted. */
  get isBusy(): boolean {
    return this.#scans.values().some(({ isOptional }) => !isOptional);
  }

  /** Begins the work at its first step, and interrupts the optional scans. @throws ScanInterrupted */
  run<T>(work: Work<T>, isOptional = false): Work<T> {
    return this.#isOrdered ? this.#track(work, isOptional) : work;
  }

  /** Runs an optional scan after the others, and begins it again if it is interrupted. */
  *queue<T>(begin: () => Work<T>): Work<T> {
    for (;;) {
      yield* this.finish();
      try {
        return yield* this.run(begin(), true);
      } catch (error) {
        if (!(error instanceof ScanInterrupted)) throw error;
      }
    }
  }

  /** Does the remaining steps of all scans. Their owners get the outcomes at their next steps. */
  *finish(): Work<void> {
    for (const scan of this.#scans) while (this.#scans.has(scan)) yield scan.step();
  }

  /** Interrupts the optional scans, or all of them if their state has been replaced. */
  interrupt(which: 'optional' | 'all'): void {
    for (const scan of this.#scans) if (scan.isOptional || which === 'all') scan.interrupt();
  }

  *#track<T>(work: Work<T>, isOptional: boolean): Work<T> {
    let outcome = undefined as { readonly value: T } | { readonly error: unknown } | undefined;
    const end = (given: typeof outcome): void => {
      outcome = given;
      this.#scans.delete(scan);
      work.return(undefined as never);
    };
    const scan: Scan = {
      isOptional,
      step() {
        try {
          const { done, value } = work.next();
          if (done) end({ value });
        } catch (error) {
          end({ error });
        }
      },
      interrupt: () => end({ error: new ScanInterrupted('It was taking another snapshot.') }),
    };
    this.interrupt('optional');
    this.#scans.add(scan);
    try {
      scan.step();
      while (outcome === undefined) {
        yield;
        if (outcome === undefined) scan.step();
      }
    } finally {
      end(outcome);
    }
    if ('error' in outcome) throw outcome.error;
    return outcome.value;
  }
}
