/** The perfect failure detector (P). */
import type { Core, Effects, NodeId, Shape, Ticks } from '@troupe/protocol';
import type { CrashIndication, HeartbeatMessage } from './failure-detector.ts';
import { type GroupOptions, mustBePositive, sortedGroup } from './group.ts';

/** Options for `perfectFailureDetector`. */
export interface PerfectFailureDetectorOptions extends GroupOptions {
  /** The heartbeat period, which is also the timeout for a reply. It must be longer than any round trip. */
  readonly periodTicks: Ticks;
}

/** @internal */
interface PerfectState {
  readonly periodTicks: Ticks;
  readonly others: readonly NodeId[];
  readonly alive: Set<NodeId>;
  readonly detected: Set<NodeId>;
}

/** The shape of the `perfectFailureDetector` core. */
export type PerfectFailureDetector = Shape<{
  Options: PerfectFailureDetectorOptions;
  State: PerfectState;
  Message: HeartbeatMessage;
  Timer: 'period';
  Indication: CrashIndication;
}>;

/**
 * A perfect failure detector (P). It detects every crash, and never reports a node that has not crashed.
 *
 * It requires a synchronous system: links lose nothing, and every round trip takes less than `periodTicks`. If messages
 * can be later than that, use `eventuallyPerfectFailureDetector`.
 *
 * @paper Cachin, Guerraoui, Rodrigues, §2.6.2, Algorithm 2.5 (PFD1–PFD2)
 */
export const perfectFailureDetector: Core<PerfectFailureDetector> = {
  name: 'perfect-failure-detector',
  init(options) {
    const { self, periodTicks } = options;
    mustBePositive('periodTicks', periodTicks);
    const others = sortedGroup(options).filter((id) => id !== self);
    return { periodTicks, others, alive: new Set(), detected: new Set() };
  },
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        beginPeriod(state, out);
        break;
      case 'timeout':
        for (const id of state.others) {
          if (state.alive.has(id) || state.detected.has(id)) continue;
          state.detected.add(id);
          out.indicate({ kind: 'crash', node: id });
        }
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

function beginPeriod(state: PerfectState, out: Effects<PerfectFailureDetector>): void {
  state.alive.clear();
  for (const to of state.others) if (!state.detected.has(to)) out.send(to, { kind: 'heartbeat-request' });
  out.setTimer('period', state.periodTicks);
}
