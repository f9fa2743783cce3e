/** Reads keys from a quorum of replicas. One replica sends the value, and the others confirm its version. */
import type { NodeId } from '@troupe/protocol';
import type { Call } from './call.ts';
import type { Round } from './direct-path.ts';
import type { DirectReply } from './direct-requests.ts';
import { isValue, type Result } from './operations.ts';
import { partitionOf } from './placement.ts';
import { isQuorum, quorumOf, readTargets } from './quorum.ts';

interface Fetch {
  readonly kind: 'fetch';
  readonly epoch: number;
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
  const { context, session, avoided } = round;
  const { epoch, layout } = context.state.view.ring;
  const skipped = avoided.length > 0 ? avoided : round.resting;
  const preferring = { ...context, state: { ...context.state, suspected: skipped } };
  const requests = new Map<NodeId, Fetch>();
  const reads: Read[] = [];
  for (const call of round.calls) {
    const { key } = call.operation;
    const quorum = quorumOf(context, call.operation, partitionOf(layout, key));
    let targets = readTargets(preferring, quorum);
    if (!isQuorum(context, quorum, targets)) targets = readTargets(context, quorum);
    if (avoided.length > 0 && targets.some((member) => avoided.includes(member))) {
      session.coordinate(call);
      continue;
    }
    const positions: number[] = [];
    for (const member of targets) {
      let request = requests.get(member);
      if (request === undefined) {
        requests.set(member, (request = { kind: 'fetch', epoch, keys: [], compared: [], durable: false }));
      }
      request.durable ||= quorum.repair === 'before-reply';
      positions.push((positions.length === 0 ? request.keys : request.compared).push(key) - 1);
    }
    reads.push({ call, targets, positions });
  }
  round.gather(requests, (replies) => {
    round.end();
    for (const read of reads) {
      const result = agreedResult(read, replies);
      if (result === undefined) session.coordinate(read.call);
      else read.call.done(result);
    }
  });
}

/** Returns the result if every target has reported the same version. */
function agreedResult({ targets, positions }: Read, replies: ReadonlyMap<NodeId, DirectReply>): Result | undefined {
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
