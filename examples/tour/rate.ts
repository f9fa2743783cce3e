/** Measures a rate, before the part's fault and without its check. */
import { format } from './part.ts';

export interface Load {
  /** The number of concurrent callers. @default 1 */
  readonly callers?: number;
  /** The time in which V8 optimizes the code, in milliseconds. It is not counted. */
  readonly warmUp: number;
  /** The number of operations that one call performs. @default 1 */
  readonly operationsPerCall?: number;
}

const TIMED_MILLISECONDS = 800;

/** Repeats a call, and returns the formatted number of operations per second after the warm-up. */
export async function measureRate(call: (n: number) => Promise<unknown>, load: Load): Promise<string> {
  const { callers = 1, warmUp, operationsPerCall = 1 } = load;
  let calls = 0;
  async function callFor(milliseconds: number): Promise<number> {
    const [callsBefore, startedAt] = [calls, performance.now()];
    const repeat = async (): Promise<void> => {
      do await call(calls++);
      while (performance.now() - startedAt < milliseconds);
    };
    await Promise.all(Array.from({ length: callers }, repeat));
    return ((calls - callsBefore) * operationsPerCall * 1_000) / (performance.now() - startedAt);
  }
  await callFor(warmUp);
  return format(await callFor(TIMED_MILLISECONDS));
}
