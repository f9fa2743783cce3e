/**
 * A small deterministic network for testing cores. Packages that `@troupe/sim` depends on use it instead of the full
 * simulator.
 */
import { assert, assertDefined } from '../assert.ts';
import { type NodeId, nodeId, type Ticks } from '../brand.ts';
import type { Core } from '../core.ts';
import { CoreDriver, type DriverHost } from '../driver.ts';
import type { Event, RequestId } from '../event.ts';
import { clonePlain } from '../plain-data.ts';
import { RequestNumbers } from '../request-numbers.ts';
import type { CoreShape } from '../shape.ts';
import { type Scheduled, TimeHeap } from '../time-heap.ts';
import type { CoreRun } from './check-core.ts';
import { Random } from './random.ts';

/** The maximum number of events in one tick. More indicates a zero-delay timer that is set in a loop. */
const EVENTS_PER_TICK_MAX = 1_000_000;

/** The faults that a `TestNetwork` injects. */
export interface NetworkFaults {
  /** The maximum message delay in ticks. The minimum is 1, so any larger value lets messages be reordered. */
  readonly delayMax: number;
  /** The probability that a message is lost, in thousandths. */
  readonly lossPerMille: number;
  /** The probability that a message is duplicated, in thousandths. */
  readonly duplicatePerMille: number;
  /** The maximum duration of a persist in ticks. The minimum is 1. */
  readonly persistDelayMax: number;
  /** The probability that a message in flight is lost when its sender crashes, in thousandths. */
  readonly crashLossPerMille: number;
}

/** The default, fault-free settings: every message and every persist takes one tick. */
const CALM: NetworkFaults = {
  delayMax: 1,
  lossPerMille: 0,
  duplicatePerMille: 0,
  persistDelayMax: 1,
  crashLossPerMille: 0,
};

/** Options for `TestNetwork`. */
export interface NetworkOptions<S extends CoreShape> {
  /** The seed for all random decisions. */
  readonly seed: number;
  /** The number of nodes. They are named `n1`, `n2` and so on. */
  readonly nodes: number;
  /** Returns the core's options for one node. */
  readonly options: (self: NodeId, nodes: readonly NodeId[]) => S['Options'];
  /** The faults to inject. Omitted fields come from `CALM`. */
  readonly faults?: Partial<NetworkFaults>;
  /** Creates the local state machine for each incarnation. Required if the core calls `out.apply`. */
  readonly machine?: (node: NodeId) => (command: S['Command']) => S['Result'];
  /** Whether to record each incarnation's inputs in `runs`, for `checkCore`. */
  readonly record?: boolean;
}

/** An externally visible event in the log of a `TestNetwork`. */
export type Observation<S extends CoreShape> = { readonly at: number; readonly node: NodeId } & (
  | { readonly kind: 'request'; readonly id: number; readonly request: S['Request'] }
  | { readonly kind: 'reply'; readonly id: RequestId; readonly reply: S['Reply'] }
  | { readonly kind: 'indication'; readonly indication: S['Indication'] }
  | { readonly kind: 'crash' | 'restart' }
);

interface Node<S extends CoreShape> {
  readonly id: NodeId;
  driver: CoreDriver<S>;
  incarnation: number;
  up: boolean;
  crashed: boolean;
  durable: S['Record'][];
  written: S['Record'][];
  diskFreeAt: number;
}

interface Run<S extends CoreShape> extends CoreRun<S> {
  readonly events: Event<S>[];
  readonly choices: number[];
}

/**
 * Runs a core on several nodes in one thread, in virtual time, deterministically from a seed. It can delay, reorder,
 * lose and duplicate messages, slow down persists, and crash and restart nodes.
 *
 * @example
 * const core = chatter('demo');
 * const network = new TestNetwork(core, {
 *   seed: 1,
 *   nodes: 3,
 *   options: (self, nodes) => ({ self, nodes }),
 *   machine: () => () => 0,
 *   record: true,
 * });
 * network.request(nodeId('n1'), { kind: 'chat', word: 'hello' });
 * network.run(100);
 * checkCore(core, network.runs);
 */
export class TestNetwork<S extends CoreShape> {
  /** The ids of all nodes. */
  readonly ids: readonly NodeId[];
  /** Every request, reply, indication, crash and restart so far, in order. */
  readonly log: Observation<S>[] = [];
  /** The inputs of each incarnation. Empty unless the `record` option is set. */
  readonly runs: CoreRun<S>[] = [];
  /** The seeded generator behind all random decisions. Tests can draw from it too. */
  readonly random: Random;
  /** The current fault settings. They can be replaced during a run. */
  faults: NetworkFaults;
  /** Decides whether two different nodes can communicate. Replace it to create a partition. */
  connected: (from: NodeId, to: NodeId) => boolean = () => true;
  readonly #core: Core<S>;
  readonly #options: NetworkOptions<S>;
  readonly #nodes = new Map<NodeId, Node<S>>();
  readonly #events = new TimeHeap<Scheduled & { readonly run: () => void }>();
  readonly #requests = new RequestNumbers();
  #now = 0;

  constructor(core: Core<S>, options: NetworkOptions<S>) {
    this.#core = core;
    this.#options = options;
    this.random = new Random(options.seed);
    this.faults = { ...CALM, ...options.faults };
    this.ids = Array.from({ length: options.nodes }, (_, index) => nodeId(`n${index + 1}`));
    for (const id of this.ids) this.#nodes.set(id, this.#boot(id));
    for (const node of this.#nodes.values()) node.driver.start(0 as Ticks, false);
  }

  /** The current virtual time in ticks. */
  get now(): number {
    return this.#now;
  }

  /** Returns whether the node is running. */
  isUp(id: NodeId): boolean {
    return this.#node(id).up;
  }

  /** Returns whether the node has never crashed, which the literature calls a correct process. */
  isCorrect(id: NodeId): boolean {
    return !this.#node(id).crashed;
  }

  /** Returns the core's state in the node's latest incarnation. */
  state(id: NodeId): S['State'] {
    return this.#node(id).driver.state;
  }

  /** Returns the number of inputs that the node's latest incarnation ignored, by reason. */
  ignored(id: NodeId): ReadonlyMap<string, number> {
    return this.#node(id).driver.ignored;
  }

  /** Schedules an action, such as a request or a crash, to run after `delay` ticks. */
  after(delay: number, action: () => void): void {
    this.#events.add(this.#now + delay, { at: 0, order: 0, heapIndex: -1, run: action });
  }

  /** Delivers a request to a node. Returns the request's id, or `undefined` if the node is down. */
  request(id: NodeId, request: S['Request']): number | undefined {
    const node = this.#node(id);
    if (!node.up) return undefined;
    const requestId = this.#requests.next();
    this.log.push({ at: this.#now, node: id, kind: 'request', id: requestId, request: clonePlain(request) });
    node.driver.request(this.#now as Ticks, requestId, request);
    return requestId;
  }

  /** Crashes a node. All acknowledged records survive, and so does a random prefix of the unacknowledged ones. */
  crash(id: NodeId): void {
    const node = this.#node(id);
    if (!node.up) return;
    node.up = false;
    node.crashed = true;
    node.incarnation++;
    node.durable.push(...node.written.slice(0, this.random.below(node.written.length + 1)));
    node.written = [];
    this.log.push({ at: this.#now, node: id, kind: 'crash' });
  }

  /** Restarts a crashed node from its surviving records. Does nothing if the node is running. */
  restart(id: NodeId): void {
    const node = this.#node(id);
    if (node.up) return;
    let durable: S['Durable'] | undefined;
    for (const record of node.durable) durable = this.#core.fold?.(durable, clonePlain(record));
    const fresh = this.#boot(id, node.incarnation, durable);
    Object.assign(node, { driver: fresh.driver, up: true, diskFreeAt: this.#now });
    this.log.push({ at: this.#now, node: id, kind: 'restart' });
    node.driver.start(this.#now as Ticks, true);
  }

  /** Advances virtual time by `duration` ticks and runs everything that becomes due. */
  run(duration: number): void {
    const end = this.#now + duration;
    let events = 0;
    for (let at = this.#events.first?.at; at !== undefined && at <= end; at = this.#events.first?.at) {
      events = at === this.#now ? events + 1 : 0;
      assert(events <= EVENTS_PER_TICK_MAX, 'time to advance (is a zero-delay timer set in a loop?)', { at });
      this.#now = at;
      this.#events.take()?.run();
    }
    this.#now = end;
  }

  #boot(id: NodeId, incarnation = 0, durable?: S['Durable']): Node<S> {
    const options = this.#options.options(id, this.ids);
    this.#requests.avoid(options);
    const run: Run<S> = { options, durable: clonePlain(durable), events: [], choices: [] };
    if (this.#options.record === true) this.runs.push(run);
    const core = this.#options.record === true ? recording(this.#core, run) : this.#core;
    const driver = new CoreDriver(core, options, this.#host(id, incarnation, run), durable);
    return { id, driver, incarnation, up: true, crashed: false, durable: [], written: [], diskFreeAt: 0 };
  }

  #host(id: NodeId, incarnation: number, run: Run<S>): DriverHost<S> {
    const alive = (action: (driver: CoreDriver<S>, now: Ticks) => void) => () => {
      const node = this.#node(id);
      if (node.incarnation === incarnation && node.up) action(node.driver, this.#now as Ticks);
    };
    const machine = this.#options.machine?.(id);
    return {
      choose: (_label, n) => {
        const choice = this.random.below(n);
        if (this.#options.record === true) run.choices.push(choice);
        return choice;
      },
      send: (to, message) => this.#send(id, to, message),
      setTimer: (ticket, delay) =>
        this.after(
          delay,
          alive((driver, now) => driver.timeout(now, ticket)),
        ),
      cancelTimer: () => {},
      persist: (sequence, record) =>
        this.#persist(
          this.#node(id),
          record,
          alive((driver, now) => driver.persisted(now, sequence)),
        ),
      apply: (command, token) => {
        const result = assertDefined(machine, 'a machine for a core that applies')(command);
        if (token !== undefined)
          this.after(
            0,
            alive((driver, now) => driver.applied(now, token, result)),
          );
      },
      reply: (requestId, reply) => {
        this.log.push({ at: this.#now, node: id, kind: 'reply', id: requestId, reply: clonePlain(reply) });
      },
      indicate: (indication) => {
        this.log.push({ at: this.#now, node: id, kind: 'indication', indication: clonePlain(indication) });
      },
      request: () => assertDefined(undefined, 'a lower layer for out.request'),
    };
  }

  #send(from: NodeId, to: NodeId, message: S['Message']): void {
    const copies = from === to ? 1 : this.#copies(from, to);
    const sender = this.#node(from);
    const { incarnation } = sender;
    for (let copy = 0; copy < copies; copy++) {
      const delay = 1 + this.random.below(this.faults.delayMax);
      const carried = clonePlain(message);
      this.after(delay, () => {
        const node = this.#nodes.get(to);
        if (sender.incarnation !== incarnation && this.random.perMille(this.faults.crashLossPerMille)) return;
        if (node?.up === true) node.driver.message(this.#now as Ticks, from, carried);
      });
    }
  }

  #copies(from: NodeId, to: NodeId): number {
    if (!this.connected(from, to) || this.random.perMille(this.faults.lossPerMille)) return 0;
    return this.random.perMille(this.faults.duplicatePerMille) ? 2 : 1;
  }

  #persist(node: Node<S>, record: S['Record'], acknowledge: () => void): void {
    const { incarnation } = node;
    node.written.push(clonePlain(record));
    node.diskFreeAt = Math.max(node.diskFreeAt, this.#now) + 1 + this.random.below(this.faults.persistDelayMax);
    this.after(node.diskFreeAt - this.#now, () => {
      if (node.incarnation !== incarnation) return;
      node.durable.push(assertDefined(node.written.shift(), 'a record in flight'));
      acknowledge();
    });
  }

  #node(id: NodeId): Node<S> {
    return assertDefined(this.#nodes.get(id), 'a node of this network');
  }
}

/** Wraps a core so that its events are appended to `run`. */
function recording<S extends CoreShape>(core: Core<S>, run: Run<S>): Core<S> {
  const { fold } = core;
  return {
    name: core.name,
    ...(fold === undefined ? {} : { fold: (durable, record) => fold.call(core, durable, record) }),
    init: (options, durable) => core.init(options, durable),
    step: (state, event, out) => {
      run.events.push(clonePlain(event));
      return core.step(state, event, out);
    },
  };
}
