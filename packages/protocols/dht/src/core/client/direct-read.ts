/** Reads keys from a quorum of replicas. One replica sends the value, and the others confirm its version. */
import type { NodeId } from '@troupe/protocol';
import { isValue, type Result } from '../data/operations.ts';
import type { Call } from '../messages/call.ts';
import type { FetchRequest } from '../messages/direct-requests.ts';
import type { Round } from './direct-path.ts';
import type { Replies } from './gatherer.ts';

interface Fetch extends FetchRequest {
  readonly keys: string[];
  readonly compared: string[];
  durable: boolean;
}

interface Read {
  readonly call: Call;
  /** The first one sends the value. */
  readonly targets: readonly NodeId[];
  /** The position of the key in the request to each target. */
  readonly positions: readonly number[];
}

export function readRound(round: Round): void {
  const { routes, session, avoided, turn } = round;
  const { epoch } = routes.context.state.view.ring;
  const requests = new Map<NodeId, Fetch>();
  const reads: Read[] = [];
  for (const call of round.calls) {
    const { key } = call.operation;
    const { targets, isDurable } = routes.read(call.operation, avoided, turn);
    if (avoided.length > 0 && targets.some((member) => avoided.includes(member))) {
      session.coordinate(call);
      continue;
    }
    const positions = new Array<number>(targets.length);
    for (let i = 0; i < targets.length; i++) {
      const member = targets[i] as NodeId;
      let request = requests.get(member);
      if (request === undefined) {
        requests.set(
          member,
          (request = { kind: 'fetch', epoch, keys: [], compared: [], durable: false, large: round.isLarge }),
        );
      }
      request.durable ||= isDurable;
      positions[i] = (i === 0 ? request.keys : request.compared).push(key) - 1;
    }
    reads.push({ call, targets, positions });
  }
  const repeated: Read[] = [];
  const onReplies = (replies: Replies): void => {
    for (const read of reads) {
      const { call, targets, positions } = read;
      const result = agreedResult(read, replies);
      if (result !== undefined) call.done(result);
      else if (targets.every((member) => replies.has(member))) {
        if (didNotFit(read, replies, round.isLarge)) round.repeat(call, true);
        else session.coordinate(call);
      } else {
        const retry = retryOf(call);
        repeated.push({ call: retry, targets, positions });
        if (call.isRetry) session.coordinate(retry);
        else round.repeat(retry, round.isLarge);
      }
    }
    round.end();
  };
  round.gather(requests, onReplies, (replies) => {
    for (const read of repeated) {
      const result = agreedResult(read, replies);
      if (result !== undefined) read.call.done(result);
    }
  });
}

/** Returns a call that takes the first result, whether it comes from the retry or from a late reply. */
function retryOf(call: Call): Call {
  let isDone = false;
  const done = (result: Result): void => {
    if (isDone) return;
    isDone = true;
    call.done(result);
  };
  return { ...call, done, isAbandoned: () => isDone || call.isAbandoned?.() === true, isRetry: true };
}

/** A large reply has at least one value, so repeating the other reads makes progress. */
function didNotFit({ targets, positions }: Read, replies: Replies, isLarge: boolean): boolean {
  const first = replies.get(targets[0] as NodeId);
  if (first?.kind !== 'fetched' || (isLarge && first.values.length === 0)) return false;
  return first.values.length <= (positions[0] as number);
}

/** Returns the result if every target has reported the same version. */
function agreedResult({ targets, positions }: Read, replies: Replies): Result | undefined {
  const first = replies.get(targets[0] as NodeId);
  if (first?.kind !== 'fetched') return undefined;
  const value = first.values[positions[0] as number];
  if (value === undefined) return undefined;
  const version = first.versions[positions[0] as number];
  for (let i = 1; i < targets.length; i++) {
    const other = replies.get(targets[i] as NodeId);
    if (other?.kind !== 'fetched' || other.compared[positions[i] as number] !== version) return undefined;
  }
  if (value === null) return { kind: 'read', values: [], context: null };
  return isValue(value) ? { kind: 'read', values: [value], context: null } : value;
}
