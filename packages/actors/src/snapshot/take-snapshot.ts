/** `system.snapshot()`, and that of an actor's context: one attempt, or as many as it takes where what is in the way passes by itself. */

import { isTroupeError } from '@troupe/protocol';
import type { Milliseconds } from '../host.ts';
import type { Kernel } from '../kernel.ts';
import { REPLY } from '../nodes/wire.ts';
import { mustBeObject, mustBeSignal, mustHaveOnly, optionInvalid } from '../option.ts';
import type { AbortReason, Marker } from './snapshot-control.ts';
import type { SystemSnapshot } from './system-snapshot.ts';
import { snapshotAborted, Taking } from './taking.ts';

export interface SnapshotOptions {
  /** Milliseconds, default 10,000. */
  readonly timeout?: Milliseconds;
  readonly signal?: AbortSignal;
  /**
   * Waits for a moment when no actor is suspended, at most as long as `timeout`: no handler awaits anything, or has left open what it
   * began, and no stream of an actor is open. Default false.
   */
  readonly whenIdle?: boolean;
  /** Bytes of all that is recorded. Default 268,435,456. */
  readonly maxBytes?: number;
}

const SNAPSHOT_DEFAULTS = { timeout: 10_000, whenIdle: false, maxBytes: 1 << 28 } as const;
const KNOWN = ['timeout', 'signal', 'whenIdle', 'maxBytes'];
/** What passes by itself: a taker waits and tries again. */
const PASSING: ReadonlySet<unknown> = new Set<AbortReason>([
  'an actor is suspended',
  'a node is starting its actors again',
]);
/** So does this, for who tries again: a marker may overtake the word that the attempts before it are over. */
const PASSING_AGAIN: ReadonlySet<unknown> = new Set<unknown>([
  ...PASSING,
  'more snapshots at once than a node takes' satisfies AbortReason,
]);
/** How long it waits: twice as long each time. */
const PASSING_WAIT = { first: 1, most: 50 } as const;

/**
 * @param usual the signal that ends it where the options have none
 * @throws (rejects) TROUPE_SNAPSHOT_ABORTED, TROUPE_OPTION_INVALID
 */
export async function takeSnapshot(
  kernel: Kernel,
  options: SnapshotOptions,
  usual?: AbortSignal,
): Promise<SystemSnapshot> {
  check(options);
  const { signal = usual } = options;
  const { timeout, whenIdle, maxBytes } = { ...SNAPSHOT_DEFAULTS, ...options };
  const until = kernel.timers.now() + timeout;
  let atOnce = false;
  let passing = PASSING;
  for (let wait: number = PASSING_WAIT.first; ; wait = Math.min(2 * wait, PASSING_WAIT.most)) {
    try {
      return await attempt(kernel, until, { onlyIdle: whenIdle, atOnce, bytesMax: maxBytes }, signal);
    } catch (error) {
      const why = isTroupeError(error, 'TROUPE_SNAPSHOT_ABORTED') ? error.data['reason'] : undefined;
      if (why === 'an actor went on before it was copied' && !atOnce) {
        atOnce = true;
        passing = PASSING_AGAIN;
        continue;
      }
      if (!passing.has(why) || kernel.timers.now() + wait >= until || signal?.aborted) throw error;
    }
    passing = PASSING_AGAIN;
    await pause(kernel, wait, signal);
  }
}

/** Until the next attempt. The signal, or the end of the system, ends it early: and then that attempt at once. */
function pause({ timers, snapshots }: Kernel, wait: Milliseconds, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    // Soon no timer fires any more.
    if (snapshots.isClosed) return resolve();
    const end = (): void => {
      timers.cancel(timer);
      snapshots.pauses.delete(end);
      signal?.removeEventListener('abort', end);
      resolve();
    };
    const timer = timers.after(wait, end);
    snapshots.pauses.add(end);
    signal?.addEventListener('abort', end, { once: true });
  });
}

async function attempt(
  kernel: Kernel,
  until: Milliseconds,
  what: Pick<Marker, 'onlyIdle' | 'atOnce' | 'bytesMax'>,
  signal: AbortSignal | undefined,
): Promise<SystemSnapshot> {
  const { snapshots, nodes, index } = kernel;
  const id = `${kernel.name}/${snapshots.nextNumber()}`;
  if (snapshots.isClosed) throw snapshotAborted('the end of the system', '', { id, node: kernel.name });
  const coming = nodes.all.findIndex((_, node) => nodes.mayComeUp(node));
  if (coming >= 0)
    throw snapshotAborted('a node ended', nodes.reason(coming) ?? 'it has not started yet', {
      id,
      node: nodes.nameOf(coming),
    });
  const all = [index, ...nodes.othersUp()].sort((a, b) => a - b);
  const ends = Promise.withResolvers<SystemSnapshot>();
  const taking = new Taking(kernel, id, all, what.bytesMax, ends);
  const cancel = (): void => taking.abort('cancelled', '', index, signal?.reason);
  const isLimited = until !== Number.POSITIVE_INFINITY;
  const timer = isLimited ? kernel.timers.set(until, () => taking.abort('timed out', '', index)) : undefined;
  if (signal?.aborted) cancel();
  else {
    signal?.addEventListener('abort', cancel, { once: true });
    snapshots.takings.set(id, taking);
    snapshots.onMarker(index, REPLY, { op: 'snapshot-marker', id, initiator: index, nodes: all, ...what });
  }
  try {
    return await ends.promise;
  } finally {
    kernel.timers.cancel(timer);
    signal?.removeEventListener('abort', cancel);
  }
}

function check(options: SnapshotOptions): void {
  mustBeObject('what a snapshot is given', options);
  mustHaveOnly('a snapshot', options, KNOWN);
  const { timeout, signal, whenIdle, maxBytes } = options;
  if (timeout !== undefined && !(typeof timeout === 'number' && timeout >= 0))
    throw optionInvalid('timeout', '0 ms or more, or Infinity', timeout);
  mustBeSignal(signal);
  if (whenIdle !== undefined && typeof whenIdle !== 'boolean')
    throw optionInvalid('whenIdle', 'true or false', whenIdle);
  if (maxBytes !== undefined && !(Number.isSafeInteger(maxBytes) && maxBytes >= 1))
    throw optionInvalid('maxBytes', 'a positive integer', maxBytes);
}
