/** A supervisor whose children run on several nodes and fail at random, and a journal of starts, stops and messages. */
import { type AnyRef, type Context, defineActor, type StopReason, type Strategy } from '@troupe/actors';

/** Identifies a child. Each incarnation of a supervisor has a new family. */
interface Slot {
  readonly family: number;
  readonly slot: number;
}

interface Family {
  readonly strategy: Strategy;
  /** The sequence number of each child's last start, by slot. */
  readonly starts: number[];
  lastStarted: number;
  /** The slot that the supervisor stopped last since a start. Children are stopped in reverse order. */
  lastStopped: number;
  /** Whether the supervisor's node has crashed. Its children are then stopped by their own nodes, in any order. */
  isOrphaned: boolean;
  /** The times of restarts. Children that restart together count once. */
  readonly restarts: number[];
}

class Journal {
  wrong: string | undefined = undefined;
  restarted = 0;
  stoppedInOrder = 0;
  supervisorsEnded = 0;
  readonly families: Family[] = [];
  private starts = 0;

  /** Supplied by the test, because `init` has no access to the time. */
  private now = (): number => 0;

  reset(now: () => number): void {
    this.now = now;
    this.wrong = undefined;
    this.restarted = 0;
    this.stoppedInOrder = 0;
    this.supervisorsEnded = 0;
    this.families.length = 0;
    this.starts = 0;
  }

  newFamily(strategy: Strategy): number {
    return this.families.push({
      strategy,
      starts: [],
      lastStarted: -1,
      lastStopped: Number.POSITIVE_INFINITY,
      isOrphaned: false,
      restarts: [],
    });
  }

  /** Called when the supervisors' node is down. */
  orphan(): void {
    for (const family of this.families) family.isOrphaned = true;
  }

  /** Records a start. Only the first child in a group restart counts as a restart. */
  started({ family, slot }: Slot): void {
    const of = this.families[family - 1] as Family;
    const isRestart = of.starts[slot] !== undefined;
    if (isRestart) this.restarted++;
    if (isRestart && (of.strategy === 'one-for-one' || slot <= of.lastStarted)) of.restarts.push(this.now());
    // The same child starts twice if its node crashed during the first start.
    const isNext = slot === of.lastStarted + 1 || slot === of.lastStarted;
    if (of.strategy === 'one-for-all' && !isNext && slot !== 0)
      this.wrong ??= `one for all: child ${slot} was started after ${of.lastStarted}`;
    if (of.strategy === 'rest-for-one' && slot > of.lastStarted + 1)
      this.wrong ??= `rest for one: child ${slot} was started after ${of.lastStarted}`;
    of.starts[slot] = ++this.starts;
    of.lastStarted = slot;
    of.lastStopped = Number.POSITIVE_INFINITY;
  }

  stopped({ family, slot }: Slot, { kind }: StopReason): void {
    const of = this.families[family - 1] as Family;
    // Other reasons mean that the child stopped without the supervisor.
    if (kind !== 'shutdown' || of.isOrphaned) return;
    if (of.lastStopped !== Number.POSITIVE_INFINITY) this.stoppedInOrder++;
    if (slot >= of.lastStopped) this.wrong ??= `child ${slot} was stopped after ${of.lastStopped}`;
    of.lastStopped = slot;
  }

  /** Checks that no child keeps working after an earlier sibling has restarted. */
  handles({ family, slot }: Slot): void {
    const of = this.families[family - 1] as Family;
    if (of.strategy === 'one-for-one') return;
    for (let elder = 0; elder < slot; elder++)
      if ((of.starts[elder] ?? 0) > (of.starts[slot] ?? 0))
        this.wrong ??= `${of.strategy}: child ${slot} works, and has not been started again after child ${elder}`;
  }

  /** Checks that no supervisor exceeded `intensity` restarts within `period`. */
  tooOften(intensity: number, period: number): true | string {
    for (const { restarts } of this.families)
      for (let first = 0; first + intensity < restarts.length; first++) {
        const span = (restarts[first + intensity] as number) - (restarts[first] as number);
        if (span <= period) return `${intensity + 1} restarts within ${span} ms`;
      }
    return true;
  }
}

export const journal = new Journal();

export const INTENSITY = 3;
export const PERIOD = 400;

export const Child = defineActor(import.meta, 'child', {
  init: (slot: Slot) => {
    journal.started(slot);
    return slot;
  },
  hooks: {
    started(_slot, ctx) {
      ctx.every(7, 'work');
    },
    stopped(slot, reason) {
      journal.stopped(slot, reason);
    },
  },
  on: {
    work(slot, _payload: undefined, ctx) {
      journal.handles(slot);
      if (ctx.choose('child fails', 40) === 1) throw new Error('by chance');
    },
  },
});

interface Plan {
  /** The node of each child. */
  readonly nodes: readonly string[];
}

const supervisor = (name: string, strategy: Strategy, declared = strategy) =>
  defineActor(import.meta, name, {
    init: ({ nodes }: Plan) => ({ nodes, family: journal.newFamily(declared), children: [] as AnyRef[] }),
    supervision: { strategy, intensity: INTENSITY, period: PERIOD },
    hooks: {
      async started(state, ctx: Context) {
        for (const [slot, node] of state.nodes.entries())
          state.children.push(await ctx.spawn(Child, { family: state.family, slot }, { node, backoff: { min: slot } }));
      },
      stopped: () => {
        journal.supervisorsEnded++;
      },
    },
    on: {},
  });

export const OneForOne = supervisor('one-for-one', 'one-for-one');
export const OneForAll = supervisor('one-for-all', 'one-for-all');
export const RestForOne = supervisor('rest-for-one', 'rest-for-one');
/** These report the wrong strategy to the journal, which must detect it. */
export const FalseOneForAll = supervisor('false-one-for-all', 'rest-for-one', 'one-for-all');
export const FalseRestForOne = supervisor('false-rest-for-one', 'one-for-one', 'rest-for-one');
