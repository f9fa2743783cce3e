/** Counts the events of one epoch, and keeps the latest of them for watchers. */
import type { SagaEvent, SagaStatus } from '../index.ts';

/** A watcher that falls behind by more events than this may miss some. */
const EVENTS_KEPT = 16_384;

/** Totals over the attempts of one step's action or compensation. */
export interface AttemptMetrics {
  /** The attempts that have ended. */
  attempts: number;
  /** The attempts that were rejected, threw or timed out. */
  failures: number;
  timeouts: number;
  /** The total duration of the attempts. */
  milliseconds: number;
}

/** The metrics of the active orchestrator. `totals` and `steps` restart from zero with each epoch. */
export interface SagaMetrics {
  readonly epoch: number;
  /** The node of the orchestrator. */
  readonly node: string;
  /** The process of the orchestrator, or undefined outside a cluster. */
  readonly process: string | undefined;
  /** The sagas in the log now, by status. */
  readonly stored: Readonly<Record<SagaStatus, number>>;
  /** The unfinished sagas that do not run, because the definition does not have their version. */
  readonly setAside: number;
  /** How many sagas were started, were resumed, and reached each of these statuses. */
  readonly totals: Readonly<Record<'started' | 'resumed' | 'completed' | 'compensated' | 'failed', number>>;
  /** The attempts by step name. */
  readonly steps: Readonly<Record<string, { readonly action: AttemptMetrics; readonly compensation: AttemptMetrics }>>;
}

export class EventHistory {
  /** The number of events so far. */
  count = 0;
  readonly #ring: SagaEvent[] = [];
  readonly #totals = { started: 0, resumed: 0, completed: 0, compensated: 0, failed: 0 };
  readonly #steps = new Map<string, SagaMetrics['steps'][string]>();

  add(event: SagaEvent): void {
    this.#ring[this.count++ % EVENTS_KEPT] = event;
    if (event.kind === 'attempt-ended') {
      const step = this.#steps.getOrInsertComputed(event.step, () => ({ action: zero(), compensation: zero() }));
      const metrics = step[event.phase];
      metrics.attempts++;
      metrics.milliseconds += event.duration;
      if (event.error !== null) metrics.failures++;
      if (event.error?.code === 'TROUPE_SAGA_STEP_TIMEOUT') metrics.timeouts++;
    } else if (event.kind !== 'status-changed') this.#totals[event.kind]++;
    else if (event.status !== 'running' && event.status !== 'compensating') this.#totals[event.status]++;
  }

  /** Returns the kept events that follow the first `seen`. */
  since(seen: number): SagaEvent[] {
    const from = Math.max(seen, this.count - EVENTS_KEPT);
    return Array.from({ length: this.count - from }, (_, at) => this.#ring[(from + at) % EVENTS_KEPT] as SagaEvent);
  }

  counters(): Pick<SagaMetrics, 'totals' | 'steps'> {
    return { totals: this.#totals, steps: Object.fromEntries(this.#steps) };
  }
}

function zero(): AttemptMetrics {
  return { attempts: 0, failures: 0, timeouts: 0, milliseconds: 0 };
}
