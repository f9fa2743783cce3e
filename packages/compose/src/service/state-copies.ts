/** Copies of a member's state, for the members that have [missed calls](./missed-calls.ts). */
import type { NodeId } from '@troupe/protocol';
import type { ClientHost } from '@troupe/service-kit';
import { plainToBytes } from '@troupe/state-machine';
import type { TableReply } from '../core/table/calls.ts';
import type { Delivered, TableLayer } from '../core/table/table-layer.ts';
import { type StoredTable, scan, storedForm } from '../core/table/table-state.ts';
import type { Doubt } from './missed-record.ts';

type TableState = TableLayer['State'];
/** The sequence number of a state's latest call from each origin. */
export type Latest = ReadonlyMap<string, number>;

export interface Copy {
  readonly stored: StoredTable;
  readonly latest: Latest;
  readonly doubt: Doubt;
  /** The replies to the receiver's own calls. */
  readonly replies: Map<number, TableReply>;
}

export interface Page {
  /** Empty while the state is being serialized, and absent if there will be no copy. */
  readonly page?: Uint8Array;
  readonly isDone?: boolean;
}

const PAGE_BYTES = 1 << 20;
const TURN_MILLISECONDS = 20;

export const latestCalls = ({ replies }: TableState): Map<string, number> =>
  new Map(Array.from(replies, ([origin, kept]) => [origin, [...kept.keys()].at(-1) ?? -1]));

/**
 * Returns the calls that follow `theirs`, or undefined if it is before `start` or after `calls` for any origin. Sequence
 * numbers start again when an origin restarts, so a higher one does not mean a later call.
 */
export function callsAfter<Call extends Pick<Delivered, 'from' | 'sequence'>>(
  theirs: Latest,
  start: Latest,
  calls: readonly Call[],
): Call[] | undefined {
  const behind = new Set([...theirs.keys(), ...start.keys()].filter((from) => theirs.get(from) !== start.get(from)));
  const after: Call[] = [];
  for (const call of calls) {
    if (!behind.has(call.from)) after.push(call);
    else if (call.sequence === theirs.get(call.from)) behind.delete(call.from);
  }
  return behind.size === 0 ? after : undefined;
}

export class StateCopies {
  readonly #host: ClientHost;
  readonly #state: TableState;
  /** By the member that has asked. */
  readonly #copies = new Map<string, Generator<void, Uint8Array, void> | Uint8Array>();

  constructor(host: ClientHost, state: TableState) {
    this.#host = host;
    this.#state = state;
  }

  /** @param doubt that of the current state */
  page(to: string, offset: number, doubt: Doubt): Page {
    const [state, host] = [this.#state, this.#host];
    const known = this.#copies.get(to);
    let copy = offset === 0 && known instanceof Uint8Array ? undefined : known;
    if (copy === undefined && offset > 0) return {};
    copy ??= scan(state, copyOf(state, doubt, to as NodeId));
    this.#copies.delete(to);
    for (const end = host.now() + TURN_MILLISECONDS; !(copy instanceof Uint8Array) && host.now() < end;) {
      try {
        const step: IteratorResult<void, Uint8Array> = copy.next();
        if (step.done) copy = step.value;
      } catch {
        // The samples report a state that cannot be stored.
        return {};
      }
    }
    const page = copy instanceof Uint8Array ? copy.subarray(offset, offset + PAGE_BYTES) : new Uint8Array();
    const isDone = copy instanceof Uint8Array && offset + PAGE_BYTES >= copy.length;
    if (!isDone) this.#copies.set(to, copy);
    return { isDone, page };
  }
}

function* copyOf(state: TableState, doubt: Doubt, to: NodeId): Generator<void, Uint8Array, void> {
  const stored = yield* storedForm(state);
  const replies = new Map(state.replies.get(to));
  return plainToBytes({ stored, latest: latestCalls(state), doubt, replies } satisfies Copy);
}
