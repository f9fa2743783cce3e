/** Implements `system.snapshot()` and `ctx.snapshot()`. An attempt that fails for a temporary reason is retried. */

import { isTroupeError } from '@troupe/protocol';
import { nextPause } from '@troupe/protocol/internal';
import { mustBeObject, mustBeSignal, mustBeTimeout, mustHaveOnly, optionInvalid } from '../diagnostics/option.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { Enlistment } from '../nodes/remote-nodes.ts';
import { REPLY } from '../nodes/wire.ts';
import { qualifiedName } from './node-numbers.ts';
import type { AbortReason, Marker } from './snapshot-control.ts';
import { Snapshots } from './snapshots.ts';
import type { SystemSnapshot } from './system-snapshot.ts';
import { snapshotAborted, Taking } from './taking.ts';

/** Options of `system.snapshot` and `ctx.snapshot`. */
export interface SnapshotOptions {
  /**
   * The time limit in milliseconds.
   *
   * @default 10000
   */
  readonly timeout?: Milliseconds;
  /** Cancels the snapshot, which then rejects with TROUPE_SNAPSHOT_ABORTED. */
  readonly signal?: AbortSignal;
  /**
   * Retries, until `timeout`, to find a moment when no handler is suspended, no unawaited work is pending and no stream
   * is open.
   *
   * @default false
   */
  readonly whenIdle?: boolean;
  /**
   * The size limit of the snapshot in bytes.
   *
   * @default 268435456 (256 MiB)
   */
  readonly maxBytes?: number;
  /**
   * With `true`, also records the other processes of the cluster that have the option `snapshots: true`, and the
   * messages between them. A list of names records those processes and this one, and fails if one is absent.
   *
   * @default false
   */
  readonly cluster?: boolean | readonly string[];
}

const TIMEOUT_DEFAULT: Milliseconds = 10_000;
const MAX_BYTES_DEFAULT = 1 << 28;
const KNOWN = ['timeout', 'signal', 'whenIdle', 'maxBytes', 'cluster'];
/** The abort reasons that are temporary, so that the snapshot is retried. */
const TEMPORARY: ReadonlySet<unknown> = new Set<AbortReason>([
  'an actor is suspended',
  'a node is starting its actors again',
]);
/**
 * On a retry, this reason is temporary too, because the new marker may overtake the notice that earlier attempts are
 * over.
 */
const TEMPORARY_AGAIN: ReadonlySet<unknown> = new Set<unknown>([
  ...TEMPORARY,
  'more snapshots at once than a node takes' satisfies AbortReason,
]);
/** The delay between attempts in milliseconds. It doubles each time. */
const TEMPORARY_WAIT = { min: 1, max: 50 } as const;

/**
 * @param usual the signal to use if the options have none
 * @throws (rejects) TROUPE_SNAPSHOT_ABORTED, TROUPE_OPTION_INVALID
 */
export async function takeSnapshot(
  kernel: Kernel,
  options: SnapshotOptions,
  usual?: AbortSignal,
): Promise<SystemSnapshot> {
  check(kernel, options);
  const { signal = usual, timeout = TIMEOUT_DEFAULT, whenIdle = false, maxBytes = MAX_BYTES_DEFAULT } = options;
  const until = kernel.timers.now() + timeout;
  const members = options.cluster ? await enlist(kernel, options.cluster, until, signal) : undefined;
  let atOnce = false;
  let temporary = TEMPORARY;
  for (let wait: number = TEMPORARY_WAIT.min; ; wait = nextPause(TEMPORARY_WAIT, wait)) {
    try {
      return await attempt(kernel, until, { onlyIdle: whenIdle, atOnce, bytesMax: maxBytes }, signal, members);
    } catch (error) {
      const why = isTroupeError(error, 'TROUPE_SNAPSHOT_ABORTED') ? error.data['reason'] : undefined;
      if (why === 'an actor went on before it was copied' && !atOnce) {
        atOnce = true;
        temporary = TEMPORARY_AGAIN;
        continue;
      }
      if (!temporary.has(why) || kernel.timers.now() + wait >= until || signal?.aborted) throw error;
    }
    temporary = TEMPORARY_AGAIN;
    await pause(kernel, wait, signal);
  }
}

/** Returns the nodes of a cluster snapshot. */
async function enlist(
  kernel: Kernel,
  processes: true | readonly string[],
  until: Milliseconds,
  signal: AbortSignal | undefined,
): Promise<readonly number[]> {
  const { timers, nodes, name: node } = kernel;
  const { promise, resolve, reject } = Promise.withResolvers<Enlistment>();
  const abort = (reason: AbortReason, of: string, cause?: unknown): void =>
    reject(snapshotAborted(reason, of, { node }, cause));
  const cancel = (): void => abort('cancelled', '', signal?.reason);
  const timer = Number.isFinite(until)
    ? timers.set(until, () => abort('timed out', 'a process did not answer'))
    : undefined;
  if (signal?.aborted) cancel();
  signal?.addEventListener('abort', cancel, { once: true });
  nodes.remote?.snapshots?.enlist(processes).then(resolve, (cause) => abort('the end of the system', '', cause));
  const found = await promise.finally(() => {
    timers.cancel(timer);
    signal?.removeEventListener('abort', cancel);
  });
  if (found.unreachable.length > 0)
    throw snapshotAborted('a process is unreachable', found.unreachable.join(', '), { node });
  if (found.absent.length > 0) throw snapshotAborted('a process takes no part', found.absent.join(', '), { node });
  return found.nodes;
}

/**
 * Waits before the next attempt. It ends early if the signal aborts or the system stops, and that attempt then fails
 * immediately.
 */
function pause(kernel: Kernel, wait: Milliseconds, signal: AbortSignal | undefined): Promise<void> {
  const { timers } = kernel;
  const snapshots = kernel.use(Snapshots);
  return new Promise((resolve) => {
    // Timers are about to be closed.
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
  members: readonly number[] | undefined,
): Promise<SystemSnapshot> {
  const { nodes, index } = kernel;
  const snapshots = kernel.use(Snapshots);
  // Other processes remember finished ids, so a process must not repeat one after a restart.
  const origin = members ? `${qualifiedName(kernel, index)}/${nodes.remote?.snapshots?.incarnation}` : kernel.name;
  const id = `${origin}/${snapshots.nextNumber()}`;
  if (snapshots.isClosed) throw snapshotAborted('the end of the system', '', { id, node: kernel.name });
  const coming = nodes.all.findIndex((_, node) => nodes.mayComeUp(node));
  if (coming >= 0)
    throw snapshotAborted('a node ended', nodes.reason(coming) ?? 'it has not started yet', {
      id,
      node: nodes.nameOf(coming),
    });
  const all = members ?? [index, ...nodes.othersUp()].sort((a, b) => a - b);
  const ends = Promise.withResolvers<SystemSnapshot>();
  const marker: Marker = {
    op: 'snapshot-marker',
    id,
    initiator: index,
    nodes: all,
    ...what,
    ...(members && { isCluster: true }),
  };
  const taking = new Taking(kernel, marker, ends);
  const cancel = (): void => taking.abort('cancelled', '', index, signal?.reason);
  const isLimited = until !== Number.POSITIVE_INFINITY;
  const timer = isLimited ? kernel.timers.set(until, () => taking.abort('timed out', '', index)) : undefined;
  if (signal?.aborted) cancel();
  else {
    signal?.addEventListener('abort', cancel, { once: true });
    snapshots.takings.set(id, taking);
    snapshots.onMarker(index, REPLY, marker);
  }
  try {
    return await ends.promise;
  } finally {
    kernel.timers.cancel(timer);
    signal?.removeEventListener('abort', cancel);
  }
}

function check({ nodes }: Kernel, options: SnapshotOptions): void {
  mustBeObject('the options argument of snapshot', options);
  mustHaveOnly('a snapshot', options, KNOWN);
  const { timeout, signal, whenIdle, maxBytes, cluster = false } = options;
  if (typeof cluster !== 'boolean' && !(Array.isArray(cluster) && cluster.every((name) => typeof name === 'string')))
    throw optionInvalid('cluster', 'true, false or a list of process names', cluster);
  if (cluster !== false && nodes.remote?.snapshots === undefined)
    throw optionInvalid('cluster', 'false, unless this process has snapshots: true in its cluster options', cluster);
  if (timeout !== undefined) mustBeTimeout('timeout', timeout);
  mustBeSignal(signal);
  if (whenIdle !== undefined && typeof whenIdle !== 'boolean')
    throw optionInvalid('whenIdle', 'true or false', whenIdle);
  if (maxBytes !== undefined && !(Number.isSafeInteger(maxBytes) && maxBytes >= 1))
    throw optionInvalid('maxBytes', 'a positive integer', maxBytes);
}
