/**
 * Computes the steps of individual nodes, with every outcome that the core's choices allow. A step depends only on the
 * node's state and the event, so the system-wide search computes each one once and then looks it up.
 */
import {
  CoreDriver,
  type CoreShape,
  chooseTame,
  clonePlain,
  type DriverHost,
  fingerprint,
  isTroupeError,
  type NodeId,
  type RequestId,
  type Ticks,
} from '@troupe/protocol';
import { copyValue, NONCE } from '@troupe/protocol/internal';
import { simError } from '../errors.ts';
import { coreCode } from '../guards/core-code.ts';
import { PropertyViolation, threw } from '../outcome.ts';
import type { ExplorationClock, Simulation } from '../simulation.ts';
import type { NodeView, Occurrence } from '../view.ts';
import { applyCommand, rejectLowerLayerRequest } from '../world/machine.ts';
import { ChoiceTree } from './choice-tree.ts';
import type { InFlight } from './in-flight.ts';
import { Interner } from './interner.ts';
import { essenceOf, LocalState, type LocalStep, type Outcome, type OwnStep, type Situation } from './local-state.ts';
import { exactKeyOf, layoutOf, VariantInterner } from './variants.ts';

/** The system and the search settings that affect a node's steps. */
export interface StepRules<S extends CoreShape = CoreShape> {
  readonly simulation: Pick<Simulation<S, unknown>, 'core' | 'options' | 'machine'>;
  readonly nodes: readonly NodeId[];
  /** Whether crashes and failed writes are enabled. */
  readonly mayCrash: boolean;
  readonly mayFailToPersist: boolean;
  readonly clock: ExplorationClock | undefined;
  /** Whether equal states with different layouts are kept apart. */
  readonly isExact: boolean;
  readonly records: ((self: NodeId) => readonly S['Record'][]) | undefined;
  /** Called before each step is computed, so that a monitor can name a step that hangs. */
  readonly onStep?: ((node: number, step: LocalStep) => void) | undefined;
}

export interface NodeRequest<S extends CoreShape> {
  readonly node: number;
  /** Identifies the node, so that renaming nodes renames the request too. */
  readonly id: RequestId;
  readonly request: S['Request'];
}

/** The mutable copy of a node's state that a step works on. */
type Draft<S extends CoreShape> = { -readonly [K in keyof Situation<S>]: Situation<S>[K] } & {
  unsynced: S['Record'][];
  commands: S['Command'][];
  results: { token: S['Token']; result: S['Result'] }[];
  due: Map<number, number>;
};

type NodeState<S extends CoreShape> = Pick<LocalState<S>, 'situation' | 'failure'>;
/** What properties can see of a node, apart from its id. */
export type Seen<S extends CoreShape> = Pick<NodeView<S>, 'isUp' | 'isCorrect' | 'state' | 'durable'> & {
  readonly failure: string | undefined;
  readonly clock: number;
};

export class Stepper<S extends CoreShape> {
  /** The interned lists of occurrences that steps produce. The empty list is number 0. */
  readonly told = new Interner<readonly Occurrence<S>[]>();
  readonly requests: readonly NodeRequest<S>[];
  readonly #inFlight: InFlight;
  readonly #rules: StepRules<S>;
  /** The interned states of each node, and their cached steps. */
  readonly #states: readonly VariantInterner<NodeState<S>>[];
  readonly #locals: readonly LocalState<S>[][];
  readonly views: VariantInterner<Seen<S>>;
  #hasFailed = false;

  constructor(requests: readonly NodeRequest<S>[], inFlight: InFlight, rules: StepRules<S>) {
    this.#inFlight = inFlight;
    this.#rules = rules;
    this.requests = requests;
    const { isExact } = rules;
    this.#states = rules.nodes.map(
      () => new VariantInterner<NodeState<S>>({ isExact, contents: keyOf, layout: nodeLayoutOf }),
    );
    this.#locals = rules.nodes.map(() => []);
    this.views = new VariantInterner<Seen<S>>({
      isExact,
      contents: fingerprint,
      layout: ({ state, durable }) => layoutOf(state) + layoutOf(durable),
    });
    this.told.number(exactKeyOf([]), () => []);
  }

  local(node: number, number: number): LocalState<S> {
    return this.#locals[node]?.[number] as LocalState<S>;
  }

  /** Returns the number of states discovered for a node. */
  size(node: number): number {
    return this.#locals[node]?.length as number;
  }

  /** Whether the sampled node states are unchanged since they were interned. */
  get isIntact(): boolean {
    return this.#states.every(({ isIntact }) => isIntact);
  }

  /** Whether any step has thrown. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** Returns the outcomes of starting a node's first incarnation. */
  start(node: number): readonly Outcome[] {
    return this.#allOutcomes(node, undefined, (run) => run.start(false));
  }

  deliver(local: LocalState<S>, envelope: number): readonly Outcome[] {
    return (local.deliveries[envelope] ??= this.take(local, { kind: 'message', envelope }));
  }

  request(local: LocalState<S>, index: number): readonly Outcome[] {
    return (local.requests[index] ??= this.take(local, { kind: 'request', index }));
  }

  /** Returns the steps that need no message or request, including crash and restart. */
  own(local: LocalState<S>): NonNullable<LocalState<S>['own']> {
    return (local.own ??= this.#ownSteps(local).map((step) => ({ step, outcomes: this.take(local, step) })));
  }

  /** Advances the node's clock by one step. @returns the number of the resulting state. */
  later(local: LocalState<S>): number {
    const { node, situation, failure } = local;
    return (local.later ??= this.intern(node, { ...situation, clock: situation.clock + 1 }, failure));
  }

  /** Interns a node state and returns its number. */
  intern(node: number, situation: Situation<S>, failure?: string): number {
    if (failure !== undefined) this.#hasFailed = true;
    const locals = this.#locals[node] as LocalState<S>[];
    const number = (this.#states[node] as VariantInterner<NodeState<S>>).number({ situation, failure });
    locals[number] ??= this.#localOf(node, { situation, failure });
    return number;
  }

  /** Yields each variant of a node's states with the first one. That includes the variants that are found meanwhile. */
  *variants(node: number): Iterable<readonly [variant: LocalState<S>, first: LocalState<S>]> {
    for (const [number, variant] of this.#states[node]?.others ?? [])
      yield [this.#localOf(node, variant), this.local(node, number)];
  }

  #localOf(node: number, { situation, failure }: NodeState<S>): LocalState<S> {
    const { isUp, isCorrect, driver, durable, clock } = situation;
    const view = this.views.number({ isUp, isCorrect, state: driver.state, durable, failure, clock });
    return new LocalState(
      node,
      this.#rules.nodes[node] as NodeId,
      situation,
      failure,
      view,
      timeAt(clock, this.#rules),
    );
  }

  /** Computes a step without using the cache. */
  take(local: LocalState<S>, step: LocalStep): readonly Outcome[] {
    const { node } = local;
    this.#rules.onStep?.(node, step);
    switch (step.kind) {
      case 'message': {
        const { from, message } = this.#inFlight.envelope(step.envelope);
        return this.#allOutcomes(node, local, (run) => run.message(this.#rules.nodes[from] as NodeId, message));
      }
      case 'request': {
        const { id, request } = this.requests[step.index] as NodeRequest<S>;
        return this.#allOutcomes(node, local, (run) => run.request(id, request));
      }
      case 'timeout':
        return this.#allOutcomes(node, local, (run) => run.timeout(step.label));
      case 'persisted':
        return this.#allOutcomes(node, local, (run) => run.persisted());
      case 'persist-failed':
        return this.#allOutcomes(node, local, (run) => run.persistFailed());
      case 'applied':
        return this.#allOutcomes(node, local, (run) => run.applied());
      case 'crash':
        return this.#allOutcomes(node, local, (run) => run.crash());
      case 'restart':
        return this.#allOutcomes(node, local, (run) => run.start(true));
    }
  }

  #allOutcomes(node: number, local: LocalState<S> | undefined, take: (run: StepRun<S>) => void): Outcome[] {
    const tree = new ChoiceTree();
    const outcomes: Outcome[] = [];
    const known = new Set<string>();
    do {
      const run = new StepRun(node, local?.situation, tree, this.#rules);
      let failure: string | undefined;
      coreCode.begin();
      try {
        take(run);
        coreCode.assertNoBreach();
      } catch (error) {
        // An error in test code is not a violation by the core.
        if (error instanceof PropertyViolation) throw error;
        if (isTroupeError(error, 'TROUPE_SIM_DEFINITION') || isTroupeError(error, 'TROUPE_CORE_OPTIONS')) throw error;
        // Without an initial state there is nothing to explore.
        if (!run.hasState) throw threw(`the options or init of ${this.#rules.nodes[node]}`, error);
        failure = error instanceof Error ? `${error.name}: ${error.message}` : String(error);
      } finally {
        coreCode.isRunning = false;
      }
      const outcome = this.#outcome(node, run, failure ?? local?.failure);
      const key = `${outcome.to}/${outcome.sends}/${outcome.told}`;
      if (!known.has(key)) outcomes.push(outcome);
      known.add(key);
    } while (tree.next());
    return outcomes;
  }

  #ownSteps({ situation, failure }: LocalState<S>): OwnStep[] {
    const { mayCrash, mayFailToPersist } = this.#rules;
    const { isUp, driver, unsynced, results, clock, due } = situation;
    if (failure !== undefined) return [];
    if (!isUp) return [{ kind: 'restart' }];
    const steps: OwnStep[] = [];
    for (const [label, { ticket }] of driver.timers)
      if ((due.get(ticket) ?? 0) <= clock) steps.push({ kind: 'timeout', label });
    if (unsynced.length > 0) steps.push({ kind: 'persisted' });
    if (unsynced.length > 0 && mayFailToPersist) steps.push({ kind: 'persist-failed' });
    if (results.length > 0) steps.push({ kind: 'applied' });
    if (mayCrash) steps.push({ kind: 'crash' });
    return steps;
  }

  #outcome(node: number, run: StepRun<S>, failure: string | undefined): Outcome {
    const sends = failure === undefined ? run.sends : [];
    const envelopes = sends.map(({ to, message }) =>
      this.#inFlight.number(node, this.#rules.nodes.indexOf(to), message),
    );
    const told = failure === undefined ? run.told : [];
    return {
      to: this.intern(node, run.situation, failure),
      sends: this.#inFlight.batch(envelopes),
      told: this.told.number(exactKeyOf(told), () => told),
    };
  }
}

const keyOf = <S extends CoreShape>({ situation, failure }: NodeState<S>): string =>
  failure === undefined ? fingerprint(essenceOf(situation)) : `threw ${failure} ${situation.clock}`;

function nodeLayoutOf<S extends CoreShape>({ situation, failure }: NodeState<S>): string {
  const { isUp, driver, durable, unsynced, commands, results } = situation;
  const parts = [driver.state, durable, ...(isUp ? [driver.gate.held, unsynced, commands, results] : [])];
  return failure === undefined ? parts.map((part) => layoutOf(part)).join() : '';
}

/** Objects that are shared within the state, the durable state or a waiting message stay shared, as they do in a real node. */
function draftOf<S extends CoreShape>({
  driver: { state, gate, ...driven },
  durable,
  ...rest
}: Situation<S>): Draft<S> {
  const driver = { ...clonePlain(driven), state: copyValue(state), gate: copyValue(gate) };
  return { ...clonePlain(rest), driver, durable: copyValue(durable) } as Draft<S>;
}

const timeAt = (clock: number, { clock: rules }: Pick<StepRules, 'clock'>): Ticks =>
  (clock * (rules?.step ?? 0)) as Ticks;

/** Executes one step of one node on a copy of its state. */
class StepRun<S extends CoreShape> {
  readonly sends: { readonly to: NodeId; readonly message: S['Message'] }[] = [];
  readonly told: Occurrence<S>[] = [];
  readonly #node: NodeId;
  readonly #tree: ChoiceTree;
  readonly #rules: StepRules<S>;
  #draft: Draft<S> | undefined;
  #machine: ((command: S['Command']) => S['Result']) | undefined;

  constructor(node: number, from: Situation<S> | undefined, tree: ChoiceTree, rules: StepRules<S>) {
    this.#node = rules.nodes[node] as NodeId;
    this.#tree = tree;
    this.#rules = rules;
    this.#draft = from && draftOf(from);
  }

  get hasState(): boolean {
    return this.#draft !== undefined;
  }

  /** The state after the step. */
  get situation(): Situation<S> {
    return this.#now;
  }

  start(restarted: boolean): void {
    const { core, options } = this.#rules.simulation;
    const before = this.#draft;
    if (restarted) this.told.push({ kind: 'restart', node: this.#node });
    const durable = before === undefined ? this.#found() : before.durable;
    const driver = new CoreDriver(
      core,
      options(this.#node, this.#rules.nodes, chooseTame),
      this.#host,
      clonePlain(durable),
    );
    this.#draft = {
      isUp: true,
      isCorrect: before?.isCorrect ?? true,
      driver: driver.situation,
      durable,
      unsynced: [],
      commands: [],
      results: [],
      clock: before?.clock ?? 0,
      due: new Map(),
    };
    driver.start(this.#time, restarted || durable !== undefined);
  }

  /** Folds the initial records on the node's disk. */
  #found(): S['Durable'] | undefined {
    let durable: S['Durable'] | undefined;
    for (const record of this.#rules.records?.(this.#node) ?? [])
      durable = this.#rules.simulation.core.fold?.(durable, clonePlain(record));
    return durable;
  }

  message(from: NodeId, message: S['Message']): void {
    // Steps must not mutate their event. Copy it so that one that does cannot corrupt the search.
    this.#resume().message(this.#time, from, copyValue(message));
  }

  request(id: RequestId, request: S['Request']): void {
    this.told.push({ kind: 'request', node: this.#node, id, request });
    this.#resume().request(this.#time, id, copyValue(request));
  }

  timeout(label: string | number): void {
    const timer = this.#now.driver.timers.get(label);
    if (timer === undefined) return;
    this.#now.due.delete(timer.ticket);
    this.#resume().timeout(this.#time, timer.ticket);
  }

  persisted(): void {
    const draft = this.#now;
    const [oldest] = draft.driver.persists;
    if (oldest === undefined) return;
    this.#makeDurable(draft.unsynced.splice(0, 1));
    this.#resume().persisted(this.#time, oldest.sequence);
  }

  /** A record whose write failed may still have reached the disk. */
  persistFailed(): void {
    const draft = this.#now;
    const [oldest] = draft.driver.persists;
    if (oldest === undefined) return;
    const failed = draft.unsynced.splice(0, 1);
    if (this.#tree.choose('failed record survives', 2) === 1) this.#makeDurable(failed);
    this.#resume().persistFailed(this.#time, oldest.sequence, 'input/output error');
  }

  applied(): void {
    const first = this.#now.results.shift();
    if (first !== undefined) this.#resume().applied(this.#time, first.token, first.result);
  }

  /** Any prefix of the records being written may survive. */
  crash(): void {
    const draft = this.#now;
    const survive = draft.unsynced.length === 0 ? 0 : this.#tree.choose('survive', draft.unsynced.length + 1);
    this.#makeDurable(draft.unsynced.slice(0, survive));
    draft.isUp = false;
    draft.isCorrect = false;
    draft.unsynced = [];
    draft.commands = [];
    draft.results = [];
    draft.due = new Map();
    this.told.push({ kind: 'crash', node: this.#node });
  }

  get #now(): Draft<S> {
    if (this.#draft === undefined) throw simError('TROUPE_SIM_DEFINITION', 'Cannot step a node that has not started.');
    return this.#draft;
  }

  get #time(): Ticks {
    return timeAt(this.#now.clock, this.#rules);
  }

  /** Timers due after the last clock step never fire, so they all get the same due time. */
  #setTimer(ticket: number, delay: Ticks): void {
    const { clock } = this.#rules;
    if (clock === undefined) return;
    const due = Math.ceil((this.#time + delay) / clock.step);
    this.#now.due.set(ticket, Math.min(due, clock.steps + 1));
  }

  #makeDurable(records: readonly S['Record'][]): void {
    const draft = this.#now;
    for (const record of records) draft.durable = this.#rules.simulation.core.fold?.(draft.durable, record);
  }

  #resume(): CoreDriver<S> {
    return CoreDriver.resume(this.#rules.simulation.core, this.#host, this.#now.driver);
  }

  #apply(command: S['Command'], token: S['Token'] | undefined): void {
    const draft = this.#now;
    if (this.#machine === undefined) {
      this.#machine = this.#rules.simulation.machine?.(this.#node);
      if (this.#machine !== undefined)
        for (const earlier of draft.commands) applyCommand(this.#machine, clonePlain(earlier));
    }
    if (this.#machine === undefined) {
      throw simError(
        'TROUPE_SIM_DEFINITION',
        `Core ${this.#rules.simulation.core.name} applied a command, but the simulation has no state machine. Add a machine field.`,
      );
    }
    const result = applyCommand(this.#machine, clonePlain(command));
    draft.commands.push(command);
    this.told.push({ kind: 'applied', node: this.#node, command, result });
    if (token !== undefined) draft.results.push({ token, result });
  }

  readonly #host: DriverHost<S> = {
    choose: (label, n) => (label === NONCE ? 0 : this.#tree.choose(label, n)),
    send: (to, message) => {
      // A message to a node outside the system is lost.
      if (this.#rules.nodes.includes(to)) this.sends.push({ to, message });
    },
    setTimer: (ticket, delay) => this.#setTimer(ticket, delay),
    cancelTimer: (ticket) => void this.#now.due.delete(ticket),
    persist: (_sequence, record) => this.#now.unsynced.push(record),
    apply: (command, token) => this.#apply(command, token),
    reply: (id, reply) => this.told.push({ kind: 'reply', node: this.#node, id, reply }),
    indicate: (indication) => this.told.push({ kind: 'indication', node: this.#node, indication }),
    request: () => rejectLowerLayerRequest(this.#rules.simulation.core),
  };
}
