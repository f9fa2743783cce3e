/**
 * Writes last-writer keys in two round trips. The first collects the clocks of all their replicas. The second stores the
 * writes with stamps above those clocks, and so above every write that was acknowledged before.
 *
 * A write is stamped only once. With a second stamp, it could return after a write that had replaced it.
 */
import type { NodeId } from '@troupe/protocol';
import type { Operation, Value } from '../data/operations.ts';
import { failure } from '../errors.ts';
import type { Call } from '../messages/call.ts';
import type { DirectReply, ReserveRequest, StoreOptions, StoreRequest } from '../messages/direct-requests.ts';
import { WRITTEN } from '../state/admission.ts';
import { isQuorum, unmetW } from '../state/quorum.ts';
import { assertWritten } from '../state/rules.ts';
import type { Quorum } from '../state/state.ts';
import type { DirectOutcome, Round } from './direct-path.ts';

interface Write {
  readonly call: Call;
  readonly quorum: Quorum;
  /** Whether a replica has completed the write as its coordinator. */
  isCoordinated: boolean;
}

interface Store extends StoreRequest {
  readonly offsets: number[];
  readonly keys: string[];
  readonly values: (Value | null)[];
  readonly options: StoreOptions[] | null;
  counted: number;
}

export function writeRound(round: Round): void {
  const { routes, session, avoided } = round;
  const { context } = routes;
  const { epoch } = context.state.view.ring;
  const request: ReserveRequest = { kind: 'reserve', epoch, token: session.token() };
  const requests = new Map<NodeId, ReserveRequest>();
  const writes: Write[] = [];
  for (const call of round.calls) {
    const quorum = routes.write(call.operation);
    const needsHint = avoided.length > 0 && quorum.holders.some((member) => avoided.includes(member));
    if (needsHint || unmetW(context, call.operation, quorum) !== undefined) {
      session.coordinate(call);
      continue;
    }
    for (const member of quorum.holders) requests.set(member, request);
    writes.push({ call, quorum, isCoordinated: false });
  }
  round.gather(requests, (replies) => {
    const stores = emptyStores(replies, writes);
    const ready: Write[] = [];
    for (const write of writes) {
      if (stores.size < requests.size && !write.quorum.holders.every((member) => stores.has(member))) {
        session.coordinate(write.call);
      } else add(stores, write, ready.push(write) - 1);
    }
    store(round, stores, ready);
  });
}

/** Creates a request for each member that granted a reservation. Its id is unique, so it also serves as the writer. */
function emptyStores(replies: ReadonlyMap<NodeId, DirectReply>, writes: readonly Write[]): Map<NodeId, Store> {
  let [stamp, writer, now] = [0, 0, 0];
  for (const reply of replies.values()) {
    if (reply.kind !== 'reserved') continue;
    stamp = Math.max(stamp, reply.stamp);
    now = Math.max(now, reply.now);
    writer = reply.reservation;
  }
  const hasOptions = writes.some(({ call }) => !usesDefaults(call.operation));
  const stores = new Map<NodeId, Store>();
  for (const [member, reply] of replies) {
    if (reply.kind !== 'reserved') continue;
    const { reservation } = reply;
    const options = hasOptions ? [] : null;
    stores.set(member, {
      kind: 'store',
      reservation,
      stamp,
      writer,
      now,
      offsets: [],
      keys: [],
      values: [],
      options,
      counted: 0,
    });
  }
  return stores;
}

function usesDefaults({ level, n, w, ttl }: Operation & StoreOptions): boolean {
  return level === undefined && n === undefined && w === undefined && ttl === undefined;
}

function add(stores: ReadonlyMap<NodeId, Store>, { call, quorum: { holders } }: Write, offset: number): void {
  const operation: Operation & StoreOptions = call.operation;
  for (const member of holders) {
    const request = stores.get(member) as Store;
    request.offsets.push(offset);
    request.keys.push(operation.key);
    request.values.push(operation.kind === 'put' ? operation.value : null);
    request.options?.push({ level: operation.level, n: operation.n, w: operation.w, ttl: operation.ttl });
    if (member === holders[0]) request.counted++;
  }
}

/** Sends the requests. An empty one only ends its reservation. */
function store(round: Round, stores: ReadonlyMap<NodeId, Store>, writes: readonly Write[]): void {
  const { session } = round;
  const { context } = round.routes;
  const stored: NodeId[] = [];
  const untouched: NodeId[] = [];
  let remaining = stores.size;
  let isOver = false;
  /** The writes before this index have their quorum. */
  let written = 0;
  const isWritten = ({ quorum, isCoordinated }: Write): boolean => isCoordinated || isQuorum(context, quorum, stored);
  const endIfDone = (): void => {
    if (isOver) return;
    while (written < writes.length && isWritten(writes[written] as Write)) written++;
    if (remaining > 0 && written < writes.length) return;
    isOver = true;
    round.end();
    for (const write of writes) {
      if (written === writes.length || isWritten(write)) {
        if (!write.isCoordinated) assertWritten(context.rules, write.quorum, stored);
        write.call.done(WRITTEN);
      } else if (write.quorum.holders.every((member) => untouched.includes(member))) session.coordinate(write.call);
      else write.call.done(outcomeUnknown(write, stored));
    }
  };
  for (const [member, request] of stores) {
    session.learn(request.stamp + writes.length, null);
    round.send(member, request, (outcome) => {
      remaining--;
      if (hadNoEffect(outcome)) untouched.push(member);
      else if (typeof outcome !== 'string' && outcome.kind === 'stored') stored.push(member);
      else if (typeof outcome !== 'string' && outcome.kind === 'batch') {
        for (const [i, offset] of request.offsets.entries()) {
          if (outcome.results[i]?.kind === 'written') (writes[offset] as Write).isCoordinated = true;
        }
      }
      endIfDone();
    });
  }
  endIfDone();
}

function hadNoEffect(outcome: DirectOutcome): boolean {
  return typeof outcome === 'string'
    ? outcome === 'not-sent'
    : outcome.kind === 'declined' || outcome.kind === 'failed';
}

function outcomeUnknown({ call: { operation }, quorum }: Write, stored: readonly NodeId[]) {
  const missing = quorum.holders.filter((member) => !stored.includes(member)).join(', ');
  return failure(
    'TROUPE_DHT_OUTCOME_UNKNOWN',
    `The ${operation.kind} of ${JSON.stringify(operation.key)} did not reach a quorum: no acknowledgement from ${missing}. It may still take effect. Read the key or repeat the write.`,
  );
}
