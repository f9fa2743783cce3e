/** What a member stores about its [missed calls](./missed-calls.ts). */
import type { OpenStore } from '@troupe/service-kit/internal';
import { plainFromBytes, plainToBytes } from '@troupe/state-machine';

type Store = ReturnType<OpenStore>;

/** How far a state may be from the outcome that its calls had. It is copied with the state. */
export interface Doubt {
  /** Weighs the missed calls that have produced the state. */
  readonly score: number;
  /** For the calls of the last hold: when the first was made, and when the last was run. @units wall-clock milliseconds */
  readonly span?: readonly [made: number, run: number] | undefined;
}

export interface Missed extends Doubt {
  /**
   * The member has answered nothing after this position, so its results there are no record. The doubt is that of this
   * position, because a restart runs the later calls again.
   */
  readonly heldAt?: number | undefined;
  readonly edit?: Edit | undefined;
}

/** A stop after which the member's code gave its log another outcome, while a peer lacked part of that log. */
export interface Edit {
  readonly time: number;
  /** A handler of the log and its fingerprint before the stop, if the edit has changed that. */
  readonly previous?: readonly [handler: string, fingerprint: number] | undefined;
}

export const missedName = (path: readonly string[]): string => ['missed', ...path].join('/');

export function missedIn(store: Store, name: string): Missed {
  const bytes = store?.get(name);
  return bytes === undefined ? { score: 0 } : (plainFromBytes(bytes) as Missed);
}

export function writeMissed(store: Store, name: string, missed: Missed): void {
  store?.write({ values: { [name]: plainToBytes(missed) } });
}

/** Whether calls from before one of these edits were run after it. */
export const spansEdit = ({ span }: Doubt, edits: Iterable<number>): boolean =>
  span !== undefined && [...edits].some((at) => span[0] <= at && at < span[1]);
