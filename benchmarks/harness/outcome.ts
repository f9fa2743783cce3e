/**
 * The result of one run of a workload. The harness rejects a run whose `handled` differs from its `sent`, so a subject
 * cannot look fast by losing messages.
 */
export interface Outcome {
  /** The number of operations sent to the subject. */
  readonly sent: number;
  /** The number of operations that the receiver counted. Never derive it from `sent`. */
  readonly handled: number;
  /** From the first send until everything was handled. */
  readonly milliseconds: number;
  /** Figures other than the rate, such as latencies and sizes, by result name. */
  readonly figures?: Readonly<Record<string, number>>;
}

/** A prepared workload: `run` is called again and again in one process, `close` once. */
export interface Bench {
  run(count: number): Promise<Outcome>;
  /** Runs before the warm-up, for about the given time, to get the subject past its startup behaviour. */
  settle?(milliseconds: number): Promise<void>;
  /** Runs the same operations with little or no pause, for workloads whose runs are too slow to warm up the code. */
  warm?(count: number): Promise<Outcome>;
  close?(): Promise<void> | void;
}

/** Times `work`. Waits one event loop turn before calling `handled`, so that duplicate deliveries are counted too. */
export async function timed(sent: number, work: () => unknown, handled: () => number): Promise<Outcome> {
  const started = performance.now();
  await work();
  const milliseconds = performance.now() - started;
  await new Promise(setImmediate);
  return { sent, handled: handled(), milliseconds };
}
