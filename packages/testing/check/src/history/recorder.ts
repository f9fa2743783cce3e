import { TroupeError } from '@troupe/protocol';
import type { History, HistoryEvent, Operation, Process } from './history.ts';

/** A mutable operation that may not have completed yet. */
type Draft<Input, Output> = { -readonly [K in keyof Operation<Input, Output>]: Operation<Input, Output>[K] };

/**
 * Builds a history from events as they happen. It pairs each completion with the last invocation of the same process.
 *
 * @example
 * const recorder = new HistoryRecorder<Call>();
 * recorder.invoke('client-1', { f: 'write', value: 1 });
 * recorder.ok('client-1', null);
 * const { verdict } = checkLinearizability(recorder.history(), register());
 */
export class HistoryRecorder<Input = unknown, Output = unknown> {
  readonly #operations: Draft<Input, Output>[] = [];
  readonly #running = new Map<Process, Draft<Input, Output>>();
  readonly #events: HistoryEvent<Input, Output>[] = [];

  /** All recorded events, in order. Pass them to `writeHistory` to save them. */
  get events(): readonly HistoryEvent<Input, Output>[] {
    return this.#events;
  }

  /**
   * Records the start of an operation.
   *
   * @throws TROUPE_HISTORY_EVENT if the process already has an operation in progress.
   */
  invoke(process: Process, input: Input): void {
    this.record({ type: 'invoke', process, input });
  }

  /**
   * Records that the process's operation took effect and returned `output`.
   *
   * @throws TROUPE_HISTORY_EVENT if the process has no operation in progress.
   */
  ok(process: Process, output: Output): void {
    this.record({ type: 'ok', process, output });
  }

  /**
   * Records that the process's operation definitely did not take effect. For a timeout, use `info` instead.
   *
   * @throws TROUPE_HISTORY_EVENT if the process has no operation in progress.
   */
  fail(process: Process): void {
    this.record({ type: 'fail', process });
  }

  /**
   * Records that the outcome of the process's operation is unknown, for example after a timeout or a lost connection.
   *
   * @throws TROUPE_HISTORY_EVENT if the process has no operation in progress.
   */
  info(process: Process): void {
    this.record({ type: 'info', process });
  }

  /**
   * Records an event of any type.
   *
   * @throws TROUPE_HISTORY_EVENT if the event contradicts earlier events.
   */
  record(event: HistoryEvent<Input, Output>): void {
    const { process } = event;
    const running = this.#running.get(process);
    if (event.type === 'invoke') {
      if (running !== undefined) throw this.#misfit(event, `process ${process} to complete operation ${running.index}`);
      const draft: Draft<Input, Output> = {
        index: this.#operations.length,
        process,
        input: event.input,
        outcome: 'info',
        output: undefined,
        invoked: this.#events.length,
        completed: undefined,
      };
      this.#operations.push(draft);
      this.#running.set(process, draft);
    } else {
      if (running === undefined) throw this.#misfit(event, `process ${process} to invoke an operation first`);
      running.outcome = event.type;
      running.completed = this.#events.length;
      if (event.type === 'ok') running.output = event.output;
      this.#running.delete(process);
    }
    this.#events.push(event);
  }

  /** Returns a copy of the history so far. Operations still in progress have the outcome `info`. */
  history(): History<Input, Output> {
    return { operations: this.#operations.map((draft) => ({ ...draft })), eventCount: this.#events.length };
  }

  #misfit({ type, process }: HistoryEvent<Input, Output>, expected: string): TroupeError {
    const event = this.#events.length;
    return new TroupeError('TROUPE_HISTORY_EVENT', `Expected ${expected}, got ${type} as event ${event}.`, {
      data: { event, process, type },
    });
  }
}

/**
 * Builds a history from a sequence of events.
 *
 * @throws TROUPE_HISTORY_EVENT if an event contradicts earlier events.
 */
export function historyOf<Input, Output>(events: Iterable<HistoryEvent<Input, Output>>): History<Input, Output> {
  const recorder = new HistoryRecorder<Input, Output>();
  for (const event of events) recorder.record(event);
  return recorder.history();
}
