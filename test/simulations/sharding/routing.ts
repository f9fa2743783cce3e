/** One router calls simulated hosts, which lose their shards, fill up, stop and crash, while its coordinator lags. */
import { actorError } from '@troupe/actors';
import { shardOf } from '../../../packages/entity/src/routing/placement.ts';
import {
  type Answer,
  type Call,
  type CoordinatorMessage,
  type HostRef,
  Outcome,
  type RouteTable,
} from '../../../packages/entity/src/routing/protocol.ts';
import { Router } from '../../../packages/entity/src/routing/router.ts';
import type { Bench } from './bench.ts';

const UNKNOWN = 'TROUPE_ENTITY_OUTCOME_UNKNOWN outcome-unknown';
const FAILURE = actorError('TROUPE_NODE_DOWN', 'No worker is left.');
/** The longest pause of a router between two attempts, and between two checks of a remote host. */
const PERIOD = 100;
const TIMEOUT = 700;
/** Two shards, each with an entity of both types. The type B can be lent. */
const ENTITIES = [0, 1].flatMap((shard) =>
  ['A', 'B'].map((type) => {
    let key = 0;
    while (shardOf(type, `${key}`) !== shard) key++;
    return { shard, type, key: `${key}` };
  }),
);
type Entity = (typeof ENTITIES)[number];

interface Request {
  readonly entity: Entity;
  readonly deadline: number;
  /** The result that the caller must get, once a host has decided it. */
  expected?: unknown;
  result?: unknown;
}

interface Flight extends PromiseWithResolvers<Answer> {
  readonly request: Request;
  readonly epoch: number;
}

interface Host {
  readonly nodeIndex: number;
  readonly isRemote: boolean;
  readonly flights: Set<Flight>;
  /** The kernel knows that a host is `down`. Only the failure detector knows that it is `gone`. */
  state: 'up' | 'stopped' | 'down' | 'gone';
  hasRoom: boolean;
  answeredAt: number;
  readonly ask: { call(call: Call, options: { readonly timeout: number }): Promise<Answer> };
}

interface Owner {
  readonly shard: number;
  readonly epoch: number;
  readonly host: Host;
  readonly borrower: Host | undefined;
}

const describe = ({ code, kind }: { code?: string; kind?: string }): string => `${code} ${kind}`;

class RoutingModel {
  readonly #bench: Bench;
  readonly #router: Router;
  readonly #hosts: Host[] = [];
  readonly #owners: Owner[] = [];
  #former: Owner[] = [];
  #table: RouteTable = { hosts: [] };
  /** Whether the table has the current owners, and whether the router has fetched that table. */
  #knowledge: 'old' | 'published' | 'fetched' = 'old';
  readonly #requests: Request[] = [];
  readonly #lastRun = new Map<Entity, number>();
  readonly #bounces = new Map<Entity, string>();
  readonly #nodes = {
    isClosed: false,
    accepts: (node: number) => this.#hosts[node]?.state !== 'down',
    isRemote: (node: number) => this.#hosts[node]?.isRemote,
  };

  constructor(bench: Bench) {
    this.#bench = bench;
    const transport = { hasRoom: (node: number) => node > 0 && this.#hosts[node]?.hasRoom };
    this.#router = new Router(
      bench.kernel({ nodes: this.#nodes, transport, call: this.#coordinate.bind(this) }),
      'entity',
    );
    for (const isRemote of [false, false, true, true]) this.#addHost(isRemote);
    for (const shard of [0, 1]) this.#move(shard);
  }

  async run(): Promise<void> {
    const bench = this.#bench;
    const call = (): void => bench.someOf('entities', [...ENTITIES, ...ENTITIES], 3).forEach(this.#call, this);
    const operations = {
      call,
      'more calls': call,
      answer: () => bench.someOf('hosts', this.#hosts).map((host) => this.#answer(host, bench.pick('answers', [1, 3]))),
      move: () => this.#move(bench.pick('shard', [0, 1])),
      publish: () => this.#publish(),
      'no owner': () => bench.oneIn(3, 'failure') && this.#withdraw(),
      fill: () => (bench.pick('host', this.#up.slice(1)).hasRoom = bench.oneIn(2, 'room')),
      end: () => this.#end(bench.pick('host', this.#up.slice(1))),
      wait: () => bench.advance(bench.pick('ticks', [1, 10, 60])),
      reroute: () => this.#reroute(),
      settle: () => this.#settle(),
    };
    await bench.perform(80, operations, () => this.#verify());
    this.#nodes.isClosed = true;
    this.#router.close();
    call();
    for (const host of this.#hosts) {
      this.#answer(host, 1);
      this.#fail(host, 'TROUPE_STOPPED', 'TROUPE_STOPPED outcome-unknown');
    }
    for (const request of this.#open) request.expected ??= describe(actorError('TROUPE_STOPPED', ''));
    await bench.advance(0);
    this.#verify();
  }

  get #up(): Host[] {
    return this.#hosts.filter(({ state }) => state === 'up');
  }

  get #open(): Request[] {
    return this.#requests.filter(({ result }) => result === undefined);
  }

  #serves(host: Host, { request: { entity }, epoch }: Flight): boolean {
    const owner = this.#owners[entity.shard] as Owner;
    return epoch === owner.epoch && host === ((entity.type === 'B' && owner.borrower) || owner.host);
  }

  async #coordinate(_node: number, message: CoordinatorMessage): Promise<unknown> {
    if (message.op !== 'entity-suspect') {
      if (this.#knowledge === 'published') this.#bench.after(0, () => (this.#knowledge = 'fetched'));
      return this.#table;
    }
    const host = message.host as unknown as Host;
    const isStalled = host.isRemote && host.flights.size > 0 && this.#bench.now - host.answeredAt >= PERIOD;
    this.#bench.expect('whether a suspected host is stalled', isStalled, true);
    if (host.state !== 'gone') return false;
    // The kernel rejects these calls much later, and the router must ignore that.
    for (const { request, reject, resolve } of host.flights) {
      request.expected = UNKNOWN;
      this.#bench.after(PERIOD, () =>
        this.#bench.oneIn(2, 'late answer') ? resolve([Outcome.Moved]) : reject(FAILURE),
      );
    }
    host.flights.clear();
    return true;
  }

  #addHost(isRemote: boolean): void {
    const bench = this.#bench;
    const call: Host['ask']['call'] = ([epoch, , , , id], { timeout }) => {
      const request = this.#requests[id as number] as Request;
      const flight = { ...Promise.withResolvers<Answer>(), request, epoch };
      const mistakes = {
        'it has ended': (request.expected ?? request.result) !== undefined,
        'the host takes no calls': !host.hasRoom || host.state === 'down',
        'the route has just bounced a call': this.#bounces.get(request.entity) === `${host.nodeIndex} ${epoch}`,
        'a better route is known': this.#knowledge === 'fetched' && !this.#serves(host, flight),
      };
      bench.expect(
        'the reasons not to send a call',
        Object.entries(mistakes).filter(([, holds]) => holds),
        [],
      );
      host.flights.add(flight);
      const timer = bench.after(timeout, () =>
        this.#fail(host, 'TROUPE_ASK_TIMEOUT', 'TROUPE_ASK_TIMEOUT outcome-unknown', [flight]),
      );
      return flight.promise.finally(() => bench.timers.delete(timer));
    };
    const host: Host = {
      nodeIndex: this.#hosts.length,
      isRemote,
      flights: new Set(),
      state: 'up',
      hasRoom: true,
      answeredAt: 0,
      ask: { call },
    };
    this.#hosts.push(host);
  }

  #call(entity: Entity): Promise<unknown> {
    const bench = this.#bench;
    const timeout = bench.pick('timeout', [Infinity, TIMEOUT]);
    const request: Request = { entity, deadline: bench.now + timeout };
    const payload = this.#requests.push(request) - 1;
    return this.#router.call({ ...entity, kind: 'run', payload, requestId: undefined, timeout }).then(
      ({ value }) => (request.result = value),
      (error: Error) => {
        request.result = describe(error as never);
        if (error === FAILURE && entity.shard === 0) request.expected ??= request.result;
        if (bench.now >= request.deadline) request.expected ??= 'TROUPE_ASK_TIMEOUT timeout';
      },
    );
  }

  #answer(host: Host, count: number): void {
    for (const flight of host.state === 'gone' ? [] : [...host.flights].slice(0, count)) {
      const { request } = flight;
      const id = this.#requests.indexOf(request);
      host.answeredAt = this.#bench.now;
      if (!this.#serves(host, flight)) {
        this.#bounces.set(request.entity, `${host.nodeIndex} ${flight.epoch}`);
        if (host.state === 'stopped') flight.reject(actorError('TROUPE_DEAD_REF', 'It has stopped.'));
        else flight.resolve([Outcome.Moved]);
      } else if (this.#bench.oneIn(12, 'too large')) this.#fail(host, 'TROUPE_NODE_BUSY', undefined, [flight]);
      else {
        this.#bench.expect('whether calls run in order', id > (this.#lastRun.get(request.entity) ?? -1), true);
        this.#lastRun.set(request.entity, id);
        flight.resolve([Outcome.Value, (request.expected = id)]);
      }
      host.flights.delete(flight);
    }
  }

  #fail(
    host: Host,
    code: Parameters<typeof actorError>[0],
    expected: string | undefined,
    flights = [...host.flights],
  ): void {
    for (const { request, reject } of flights.filter((flight) => host.flights.delete(flight))) {
      const error = actorError(code, 'The call has failed.');
      request.expected = expected ?? describe(error);
      reject(error);
    }
  }

  #move(shard: number): void {
    const [bench, before] = [this.#bench, this.#owners[shard]];
    const host = bench.pick('owner', this.#up);
    const borrower = bench.pick('borrower', [undefined, ...this.#up.filter((each) => each !== host)]);
    if (before !== undefined) this.#former = [...this.#former.slice(-1), before];
    this.#owners[shard] = { shard, epoch: (before?.epoch ?? 0) + 1, host, borrower };
    this.#knowledge = 'old';
  }

  #end(host: Host): void {
    host.state = this.#bench.pick('end', ['stopped', 'down', host.isRemote ? 'gone' : 'down']);
    host.hasRoom = true;
    if (host.state === 'down') this.#fail(host, 'TROUPE_NODE_DOWN', UNKNOWN);
    this.#addHost(host.isRemote);
    for (const owner of this.#owners) if (owner.host === host || owner.borrower === host) this.#move(owner.shard);
  }

  /** A table can still list former owners, in any position. */
  #publish(owners = [...this.#bench.someOf('listed', this.#former), ...this.#owners]): void {
    const all = this.#bench.oneIn(2, 'reversed') ? owners.toReversed() : owners;
    const entry = (host: Host, { shard, epoch }: Owner) => ({
      host: host as unknown as HostRef,
      leases: [[shard, epoch] as const],
    });
    const borrowed = all.flatMap((each) => (each.borrower ? [{ ...entry(each.borrower, each), types: ['B'] }] : []));
    this.#table = { hosts: all.map((each) => entry(each.host, each)), borrowed };
    this.#knowledge = 'published';
  }

  /** Only the calls to the shard without an owner fail. */
  async #withdraw(): Promise<void> {
    this.#move(0);
    this.#publish(this.#owners.slice(1));
    this.#table = { ...this.#table, failure: FAILURE };
    await this.#drain();
    await this.#insist();
    this.#publish();
  }

  /** A caller that repeats every failed call must not starve the event loop. */
  async #insist(): Promise<void> {
    const bench = this.#bench;
    void this.#router.reroute();
    await bench.advance(PERIOD);
    let turns = 0;
    const repeat = async (): Promise<void> => {
      for (let attempt = 0; attempt < 6; attempt++) {
        await this.#call(ENTITIES[0] as Entity);
        bench.after(0, () => turns++);
      }
      bench.expect('whether timers run between failed calls', turns > 0, true);
    };
    void repeat();
    await bench.advance(PERIOD);
    bench.expect('the repeated calls that do not fail', this.#open, []);
  }

  async #reroute(): Promise<void> {
    const bench = this.#bench;
    const isStale = (): boolean =>
      this.#hosts.some((host) => host.flights.values().some((flight) => !this.#serves(host, flight)));
    let isDone = false;
    this.#publish();
    void this.#router.reroute().then(() => (isDone = true));
    await bench.advance(0);
    bench.expect('a reroute', [this.#knowledge, isDone], ['fetched', !isStale()]);
    if (!isDone) await this.#drain();
    bench.expect('whether a reroute has ended', isDone, true);
  }

  /** With correct routes and hosts that answer, every call ends soon. */
  async #drain(): Promise<void> {
    for (let round = 0; round < 6 && (round === 0 || this.#open.length > 0); round++) {
      for (const host of this.#hosts) {
        host.hasRoom = true;
        this.#answer(host, Infinity);
      }
      await this.#bench.advance(PERIOD);
    }
    await this.#bench.advance(10);
    this.#bench.expect('the calls that do not end', this.#open, []);
  }

  async #settle(): Promise<void> {
    const bench = this.#bench;
    if (bench.oneIn(4, 'timeouts')) await bench.advance(TIMEOUT + 2 * PERIOD).then(() => this.#verify());
    this.#publish();
    await this.#drain();
    await bench.advance(2 * PERIOD);
    bench.expect('the timers of an idle router', bench.timers.size, 0);
  }

  #verify(): void {
    const bench = this.#bench;
    bench.expect(
      'the calls with a wrong result',
      this.#requests.filter(({ result, expected }) => result !== expected),
      [],
    );
    bench.expect(
      'the calls beyond their timeout',
      this.#open.filter(({ deadline }) => bench.now > deadline + PERIOD),
      [],
    );
    bench.expect('whether the router is busy', this.#router.isBusy(), this.#open.length > 0);
  }
}

export const routeCalls = (bench: Bench): Promise<void> => new RoutingModel(bench).run();
