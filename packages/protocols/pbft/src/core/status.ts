/** Reports a replica's progress: to its peers in status messages, and to its host. */
import { ownConsent } from './checkpoint-interval.ts';
import { isSynchronized } from './log-clock.ts';
import type { MessageOf } from './messages.ts';
import { primaryOf } from './options.ts';
import { broadcast, persist, type Replica } from './replica.ts';
import { missingSealVotes } from './sealing.ts';
import type { PbftStatus } from './shape.ts';
import { isStalled, needsState, type PbftState } from './state.ts';

/** An idle replica sends its status once in this many periods. */
export const IDLE_STATUS_PERIODS = 8;

export function statusMessage(replica: Replica): MessageOf<'status'> {
  const { state, settings, durable, now } = replica;
  return {
    kind: 'status',
    view: durable.view,
    isActive: durable.isActive,
    wantedView: durable.wantedView,
    lastExecuted: state.lastExecuted,
    stable: durable.stable.sequence,
    isStalled: isStalled(state),
    isStarting: !isSynchronized(state.clock, settings),
    time: Math.max(0, now + state.clock.own),
    suspects: [...state.suspects].sort().concat(ownConsent(replica)),
  };
}

/** Tells the other replicas that this replica wants to move to a later view. */
export function askForView(replica: Replica, view: number): void {
  if (view <= replica.durable.wantedView) return;
  persist(replica, { kind: 'wanted-view', view });
  broadcast(replica, statusMessage(replica));
}

export function statusOf(state: PbftState): PbftStatus {
  const { settings, durable } = state;
  const mode = needsState(state) ? 'state-transfer' : 'normal';
  return {
    self: settings.self,
    view: durable.view,
    primary: primaryOf(settings, durable.view),
    mode: durable.isActive ? mode : 'view-change',
    lastExecuted: state.lastExecuted,
    index: state.index,
    stableCheckpoint: durable.stable.sequence,
    pendingRequests: state.pending.size,
    missingSealVotes: missingSealVotes(state),
    writes: { begun: durable.records, finished: durable.records - state.disk.unacknowledged.length },
    equivocators: [...durable.proofs.keys()].sort(),
    dropped: { ...state.dropped },
    ...(state.disk.isFailing === true && { isDiskFailing: true }),
    suspectedClients: [...state.suspects].sort(),
  };
}
