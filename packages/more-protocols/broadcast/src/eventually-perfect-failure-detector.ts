/** The eventually perfect failure detector (◇P). */
import { assertOption, type Core, type Effects, type NodeId, type Shape, type Ticks } from '@troupe/protocol';
import type { HeartbeatMessage, SuspicionIndication } from './failure-detector.ts';
import { type GroupOptions, mustBePositive, sortedGroup } from './group.ts';

/** Options for `eventuallyPerfectFailureDetector`. */
export interface EventuallyPerfectOptions extends GroupOptions {
  /** The initial heartbeat period, and the amount by which it grows after each false suspicion. */
  readonly periodTicks: Ticks;
  /**
   * The maximum heartbeat period.
   *
   * @default periodTicks * PERIOD_GROWTH_MAX
   */
  readonly periodTicksMax?: Ticks;
}
/** The default ratio of `periodTicksMax` to `periodTicks`. */
const PERIOD_GROWTH_MAX = 1_000;

/** @internal */
interface EventuallyPerfectState {
  readonly others: readonly NodeId[];
  readonly growthTicks: number;
  readonly periodTicksMax: number;
  periodTicks: number;
  readonly alive: Set<NodeId>;
  readonly suspected: Set<NodeId>;
}

/** The shape of the `eventuallyPerfectFailureDetector` core. */
export type EventuallyPerfectFailureDetector = Shape<{
  Options: EventuallyPerfectOptions;
  State: EventuallyPerfectState;
  Message: HeartbeatMessage;
  Timer: 'period';
  Indication: SuspicionIndication;
}>;

/**
 * An eventually perfect failure detector (◇P) for a partially synchronous system. Every crashed node is eventually
 * suspected permanently, and eventually no correct node is suspected. Each false suspicion lengthens the heartbeat
 * period.
 *
 * Unlike in the textbook, the period is capped at `periodTicksMax`, so accuracy requires round trips shorter than that.
 * As in the textbook, a late reply from an earlier period still counts.
 *
 * @paper Cachin, Guerraoui, Rodrigues, §2.6.4, Algorithm 2.7 (EPFD1–EPFD2)
 */
export const eventuallyPerfectFailureDetector: Core<EventuallyPerfectFailureDetector> = {
  name: 'eventually-perfect-failure-detector',
  init(options) {
    const { self, periodTicks, periodTicksMax = periodTicks * PERIOD_GROWTH_MAX } = options;
    mustBePositive('periodTicks', periodTicks);
    assertOption(
      Number.isSafeInteger(periodTicksMax) && periodTicksMax >= periodTicks,
      'periodTicksMax to be an integer of at least periodTicks',
      periodTicksMax,
    );
    const others = sortedGroup(options).filter((id) => id !== self);
    // Every node counts as alive during the first period.
    return {
      others,
      growthTicks: periodTicks,
      periodTicksMax,
      periodTicks,
      alive: new Set(others),
      suspected: new Set(),
    };
  },
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        beginPeriod(state, out);
        break;
      case 'timeout':
        updateSuspicions(state, out);
        state.alive.clear();
        beginPeriod(state, out);
        break;
      case 'message':
        if (!state.others.includes(event.from)) out.ignore('a message from outside the group');
        else if (event.message?.kind === 'heartbeat-request') out.send(event.from, { kind: 'heartbeat-reply' });
        else if (event.message?.kind === 'heartbeat-reply') state.alive.add(event.from);
        else out.ignore('a message of an unknown kind');
        break;
    }
  },
};

function updateSuspicions(state: EventuallyPerfectState, out: Effects<EventuallyPerfectFailureDetector>): void {
  const mistaken = state.others.some((id) => state.alive.has(id) && state.suspected.has(id));
  if (mistaken) state.periodTicks = Math.min(state.periodTicks + state.growthTicks, state.periodTicksMax);
  for (const id of state.others) {
    if (state.alive.has(id) && state.suspected.delete(id)) {
      out.indicate({ kind: 'restore', node: id });
    } else if (!state.alive.has(id) && !state.suspected.has(id)) {
      state.suspected.add(id);
      out.indicate({ kind: 'suspect', node: id });
    }
  }
}

function beginPeriod(state: EventuallyPerfectState, out: Effects<EventuallyPerfectFailureDetector>): void {
  for (const to of state.others) out.send(to, { kind: 'heartbeat-request' });
  out.setTimer('period', state.periodTicks as Ticks);
}
