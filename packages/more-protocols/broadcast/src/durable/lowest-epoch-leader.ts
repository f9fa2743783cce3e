/** The eventual leader detector (Ω) for members that crash and recover. A member's epoch counts its starts. */
import type { Core, Effects, NodeId, Shape, Ticks } from '@troupe/protocol';
import type { TrustIndication } from '../failure-detector.ts';
import { type GroupOptions, isSequence, mustBePositive, sortedGroup } from '../group.ts';
import { FORMAT, mustHaveFormat } from './format.ts';

/** The periods without a heartbeat after which a member is suspected. Each false suspicion adds one. */
const TIMEOUT_PERIODS = { min: 3, max: 32 } as const;

/** The options of `durableLeadership`. */
export interface DurableLeadershipOptions extends GroupOptions {
  /** The interval between heartbeats. @default 100 */
  readonly periodTicks?: Ticks;
}

interface Candidate {
  /** 0 until the first heartbeat. */
  epoch: number;
  idlePeriods: number;
  timeoutPeriods: number;
}

/** @internal */
interface ElectionState {
  readonly epoch: number;
  readonly periodTicks: Ticks;
  /** All members in the order of their ids. A member also sends heartbeats to itself. */
  readonly candidates: Map<NodeId, Candidate>;
  write: 'due' | 'in-flight' | 'durable';
  leader: NodeId | null;
}

/** The shape of `durableLeadership`. */
export type DurableLeadership = Shape<{
  Options: DurableLeadershipOptions;
  Durable: { readonly format: number; readonly epoch: number };
  State: ElectionState;
  Message: { readonly epoch: number };
  Timer: 'heartbeat';
  Token: 'epoch';
  Record: { readonly format: number; readonly epoch: number };
  Indication: TrustIndication;
}>;

/**
 * Creates a leader election that survives restarts. Eventually, all running members trust the running member that has
 * restarted least, so a member in a crash loop does not disturb the group. It needs no majority and no `perfectLink`.
 *
 * Two members can both be trusted for a while, as in a partition. Use a lock where that is unsafe.
 */
export function durableLeadership(): Core<DurableLeadership> {
  return core;
}

const core: Core<DurableLeadership> = {
  name: 'durable-leadership',
  init(options, durable) {
    mustHaveFormat(durable);
    const { periodTicks = 100 as Ticks } = options;
    mustBePositive('options.periodTicks', periodTicks);
    const unknown = (): Candidate => ({ epoch: 0, idlePeriods: 0, timeoutPeriods: TIMEOUT_PERIODS.min });
    const candidates = new Map(sortedGroup(options).map((id) => [id, unknown()]));
    return { epoch: (durable?.epoch ?? 0) + 1, periodTicks, candidates, write: 'due', leader: null };
  },
  fold: (_, record) => record,
  // With the highest epoch, the new member does not replace the leader.
  rebuild: (_, others) => ({ format: FORMAT, epoch: Math.max(0, ...others.map(({ epoch }) => epoch)) }),
  step(state, event, out) {
    if (event.kind === 'message') onHeartbeat(state.candidates.get(event.from), event.message?.epoch, out);
    else if (event.kind === 'persist-failed') state.write = 'due';
    else if (event.kind === 'persisted') {
      state.write = 'durable';
      sendHeartbeats(state, out);
    } else onPeriod(state, out);
    elect(state, out);
  },
};

const isSuspected = ({ idlePeriods, timeoutPeriods }: Candidate): boolean => idlePeriods > timeoutPeriods;

function onPeriod(state: ElectionState, out: Effects<DurableLeadership>): void {
  out.setTimer('heartbeat', state.periodTicks);
  for (const candidate of state.candidates.values()) if (!isSuspected(candidate)) candidate.idlePeriods++;
  if (state.write === 'durable') sendHeartbeats(state, out);
  if (state.write !== 'due') return;
  state.write = 'in-flight';
  out.persist('epoch', { format: FORMAT, epoch: state.epoch });
}

function sendHeartbeats({ candidates, epoch }: ElectionState, out: Effects<DurableLeadership>): void {
  for (const to of candidates.keys()) out.send(to, { epoch });
}

function onHeartbeat(candidate: Candidate | undefined, epoch: unknown, out: Effects<DurableLeadership>): void {
  if (candidate === undefined || !isSequence(epoch) || epoch === 0)
    return out.ignore('a malformed message, or one from outside the group');
  // A lower epoch is accepted after a timeout, because the member may have been restored from a backup.
  if (epoch < candidate.epoch && !isSuspected(candidate)) return out.ignore('a heartbeat of an earlier epoch');
  if (epoch === candidate.epoch && isSuspected(candidate))
    candidate.timeoutPeriods = Math.min(candidate.timeoutPeriods + 1, TIMEOUT_PERIODS.max);
  candidate.epoch = epoch;
  candidate.idlePeriods = 0;
}

function elect(state: ElectionState, out: Effects<DurableLeadership>): void {
  let [leader, lowest] = [state.leader, Infinity];
  for (const [id, candidate] of state.candidates)
    if (!isSuspected(candidate) && candidate.epoch < lowest) [leader, lowest] = [id, candidate.epoch];
  // A member that has just started waits for each heartbeat or timeout, instead of trusting itself first.
  if (lowest === 0 || leader === null || leader === state.leader) return;
  state.leader = leader;
  out.indicate({ kind: 'trust', leader });
}
