/**
 * Routers: one address for several actors of a kind, with the same `tell`, `ask` and `stream` as a ref.
 *
 * A router lives where it was made, and is no actor: it costs no hop. It routes to a list of refs, or follows those that
 * offer a definition or a key. It is no data: give others the refs, or let them make a router of their own.
 */

import { checkAskOptions } from '../ask/options.ts';
import { Flag } from '../cell.ts';
import type { AnyDefinition } from '../definition.ts';
import { actorError } from '../errors.ts';
import type { Milliseconds } from '../host.ts';
import type { Kernel } from '../kernel.ts';
import { systemStopped } from '../nodes/nodes.ts';
import { mustBeSignal, mustHaveOnly, optionInvalid } from '../option.ts';
import {
  type ActorRef,
  type Ask,
  type AskOptions,
  mustBeRef,
  type Ref,
  type StreamOptions,
  type Streams,
  type Tell,
} from '../ref.ts';
import { kindIndex, openStream, tell } from '../send.ts';
import { offerKey } from './receptionist.ts';
import {
  type Candidate,
  ConsistentHash,
  type Picker,
  Random,
  RoundRobin,
  SmallestMailbox,
} from './router-strategies.ts';

/** Equal keys go to the same actor, for as long as it is there. */
export interface ConsistentHashing {
  readonly by: 'consistent-hash';
  /** Which messages belong together. */
  readonly key: (payload: never, kind: string) => string | number | bigint;
}

/**
 * - `round-robin`: one after the other. - `random`: any. - `smallest-mailbox`: the one with the fewest messages waiting:
 *   exact for actors of this node; for others what they last said, and what was sent since. - `broadcast`: all of them;
 *   an ask resolves with the first answer, and cancels the others; where all fail, it does as the last.
 */
export type Routing = 'round-robin' | 'random' | 'smallest-mailbox' | 'broadcast' | ConsistentHashing;

/** Refs, or what actors offer: a definition, or a key. */
export type Routees<P> = readonly Ref<P>[] | { readonly key: string; readonly name: string } | string;

export interface Router<P> {
  /** @throws TROUPE_NO_ROUTEE */
  readonly tell: Tell<P>;
  /** @throws (rejects) TROUPE_NO_ROUTEE */
  readonly ask: Ask<P>;
  /** Not with `broadcast`. @throws TROUPE_NO_ROUTEE */
  readonly stream: Streams<P>;
  /** Who is routed to now. */
  readonly routees: readonly Ref<P>[];
  /**
   * Resolves when there are at least so many routees.
   *
   * @throws (rejects) TROUPE_NO_ROUTEE where too many of a list have stopped, or the router is closed; TROUPE_STOPPED with the system
   */
  ready(count?: number): Promise<void>;
  /** Follows changes no longer: who is known now stays. */
  close(): void;
}

/** How long what another node said of a mailbox is taken for true. */
const SAMPLE_AGE: Milliseconds = 20;

class Routee implements Candidate {
  readonly ref: ActorRef;
  readonly identity: string;
  /** For an actor elsewhere: what its node last said, and what went there since. */
  private said = 0;
  private sent = 0;
  private askedAt: Milliseconds = Number.NEGATIVE_INFINITY;
  private isAsking = false;

  constructor(ref: ActorRef) {
    this.ref = ref;
    // Its id, not what it is called here: all nodes must agree.
    if (ref.cell !== undefined) ref.kernel.refs.exportId(ref.cell);
    this.identity = ref.name ?? `${ref.nodeIndex}/${ref.id}`;
  }

  get isAlive(): boolean {
    const { cell, kernel, nodeIndex } = this.ref;
    return cell === undefined
      ? kernel.isUp(nodeIndex) && !kernel.followed.hasStopped(this.ref)
      : (cell.flags & Flag.Stopped) === 0;
  }

  /** Its node is being started again, and its actors with it. */
  get mayComeBack(): boolean {
    const { kernel, nodeIndex } = this.ref;
    return kernel.nodes.mayComeUp(nodeIndex) && !kernel.followed.hasStopped(this.ref);
  }

  readonly depth = (): number => {
    if (this.ref.cell !== undefined) return this.ref.cell.depth;
    this.sample();
    return this.said + this.sent;
  };

  onSend(): void {
    this.sent++;
  }

  private sample(): void {
    const { kernel, nodeIndex, id } = this.ref;
    const now = kernel.host.clock.now();
    // A busy node answers late: of two answers under way, each would take off what was sent before the first.
    if (this.isAsking || now - this.askedAt < SAMPLE_AGE) return;
    this.askedAt = now;
    this.isAsking = true;
    const before = this.sent;
    kernel.control
      .call(nodeIndex, { op: 'describe-wait', id })
      .then(
        (wait) => {
          this.said = Number((wait as { data?: { depth?: unknown } } | undefined)?.data?.depth ?? 0);
          this.sent -= before;
        },
        () => {},
      )
      .finally(() => {
        this.isAsking = false;
      });
  }
}

class RouterTable {
  private readonly kernel: Kernel;
  private readonly routing: Routing;
  private readonly picker: Picker | undefined;
  private known = new Map<ActorRef, Routee>();
  private readonly isList: boolean;
  /** Resolves when others are known, or none will be any more. */
  private change = Promise.withResolvers<void>();
  private isClosed = false;
  /** Stops following offers. */
  private unwatch: (() => void) | undefined = undefined;
  readonly close = (): void => {
    this.isClosed = true;
    this.unwatch?.();
    this.changed();
  };
  readonly tell: object = this.facade((kind) => (payload) => this.tellOne(kind, payload));
  readonly ask: object = this.facade((kind) => (payload, options) => this.askOne(kind, payload, options as AskOptions));
  readonly stream: object = this.facade(
    (kind) => (payload, options) => this.openOne(kind, payload, options as StreamOptions),
  );

  constructor(kernel: Kernel, routing: Routing, isList: boolean) {
    this.kernel = kernel;
    this.isList = isList;
    this.routing = routing;
    this.picker = pickerOf(kernel, routing);
  }

  get routees(): readonly ActorRef[] {
    return this.alive().map(({ ref }) => ref);
  }

  async ready(count = 1): Promise<void> {
    if (!Number.isSafeInteger(count) || count < 1)
      throw optionInvalid('the count of ready', 'a positive integer', count);
    for (let alive = this.alive().length; alive < count; alive = this.alive().length) {
      if (this.kernel.nodes.isClosed) throw systemStopped();
      if (this.isClosed) throw tooFew(count, alive, 'the router is closed: it hears of no others. Make a new one.');
      const away = [...this.known.values()].filter(({ mayComeBack }) => mayComeBack);
      if (this.isList && alive + away.length < count)
        throw tooFew(count, alive, 'no other of the list can come back. Look why they have stopped.');
      const back = away.map(({ ref }) => this.kernel.nodes.whenUp(ref.nodeIndex).catch(() => {}));
      await Promise.race([this.change.promise, ...back]);
    }
  }

  /** @internal What is known of routees that stay is kept. */
  learn(refs: readonly ActorRef[]): void {
    this.known = new Map(refs.map((ref) => [ref, this.known.get(ref) ?? new Routee(ref)]));
    this.changed();
  }

  /** @internal */
  follow(key: string): void {
    this.unwatch = this.kernel.receptionist.watch(
      key,
      (refs) => this.learn(refs),
      () => this.changed(),
    );
  }

  private changed(): void {
    this.change.resolve();
    this.change = Promise.withResolvers();
  }

  private alive(): Routee[] {
    return [...this.known.values()].filter(({ isAlive }) => isAlive);
  }

  private pick(kind: string, payload: unknown): Routee {
    const alive = this.alive();
    if (alive.length === 0) throw this.none(kind);
    const key = typeof this.routing === 'object' ? String(this.routing.key(payload as never, kind)) : undefined;
    return (this.picker as Picker).pick(alive, key);
  }

  private tellOne(kind: string, payload: unknown): void {
    if (this.picker !== undefined) {
      const routee = this.pick(kind, payload);
      tell(routee.ref, kindIndex(routee.ref, 'tell', kind), payload);
      routee.onSend();
      return;
    }
    const alive = this.alive();
    if (alive.length === 0) throw this.none(kind);
    // Whom one of them refuses does not keep the others from hearing it.
    const refused: unknown[] = [];
    for (const { ref } of alive) {
      try {
        tell(ref, kindIndex(ref, 'tell', kind), payload);
      } catch (error) {
        refused.push(error);
      }
    }
    if (refused.length > 0) throw refused[0];
  }

  private askOne(kind: string, payload: unknown, options: AskOptions | undefined): Promise<unknown> {
    const { current } = this.kernel;
    const by = current.context();
    try {
      if (this.picker === undefined)
        return this.askAll(kind, payload, options).catch((error) => current.refuse(error, by));
      const routee = this.pick(kind, payload);
      const answer = routee.ref.kernel.asks.ask(routee.ref, kindIndex(routee.ref, 'ask', kind), payload, options);
      routee.onSend();
      return answer;
    } catch (error) {
      return current.refuse(error, by);
    }
  }

  private async askAll(kind: string, payload: unknown, options: AskOptions | undefined): Promise<unknown> {
    const alive = this.alive();
    if (alive.length === 0) throw this.none(kind);
    if (options !== undefined) checkAskOptions(options);
    const own = options?.signal;
    mustBeSignal(own);
    const others = new AbortController();
    const signal = own === undefined ? others.signal : AbortSignal.any([own, others.signal]);
    // One that does not know the kind has failed, too: the others are asked all the same.
    const answers = alive.map(async ({ ref }) =>
      ref.kernel.asks.ask(ref, kindIndex(ref, 'ask', kind), payload, { ...options, signal }),
    );
    const failures: unknown[] = [];
    for (const answer of answers) answer.catch((error) => failures.push(error));
    try {
      return await Promise.any(answers);
    } catch {
      // The last has ended the wait. If that was a time-out or a cancel, an earlier one would be taken for a failure of who asks.
      throw failures.at(-1);
    } finally {
      others.abort(actorError('TROUPE_ASK_CANCELLED', 'Another routee has answered.'));
    }
  }

  private openOne(kind: string, payload: unknown, options: StreamOptions | undefined): AsyncIterableIterator<unknown> {
    if (this.picker === undefined)
      throw optionInvalid('the routing of a stream', 'one that picks a single actor', 'broadcast');
    const { ref } = this.pick(kind, payload);
    return openStream(ref, kindIndex(ref, 'stream', kind), payload, options);
  }

  private none(kind: string): Error {
    return actorError(
      'TROUPE_NO_ROUTEE',
      `Expected at least one living actor to route '${kind}' to, got none. Await router.ready(), or look why they have stopped.`,
      { kind },
    );
  }

  /** Kinds are known by the routees, which may all come later. */
  private facade(method: (kind: string) => (payload: unknown, options: unknown) => unknown): object {
    const made = new Map<string, (payload: unknown, options: unknown) => unknown>();
    return new Proxy(Object.freeze(Object.create(null)), {
      get: (_target, kind) => {
        if (typeof kind === 'symbol' || kind === 'then' || kind === 'toJSON') return undefined;
        let known = made.get(kind);
        if (known === undefined) made.set(kind, (known = method(kind)));
        return known;
      },
    });
  }
}

/** @internal @throws TROUPE_OPTION_INVALID */
export function openRouter<P>(kernel: Kernel, routees: Routees<P>, routing: Routing): Router<P> {
  const isList = Array.isArray(routees);
  const table = new RouterTable(kernel, routing, isList);
  if (isList) {
    const refs = routees.map((ref, at) => mustBeRef(ref, kernel, `routee ${at}`));
    table.learn(refs);
    for (const ref of refs) kernel.followed.follow(ref);
  } else table.follow(offerKey(routees as AnyDefinition | string));
  return table as unknown as Router<P>;
}

const tooFew = (count: number, alive: number, why: string): Error =>
  actorError('TROUPE_NO_ROUTEE', `Expected ${count} living actors to route to, got ${alive}, and ${why}`, {
    count,
    alive,
  });

function pickerOf({ host }: Kernel, routing: Routing): Picker | undefined {
  if (typeof routing === 'object' && routing?.by === 'consistent-hash' && typeof routing.key === 'function') {
    mustHaveOnly('consistent hashing', routing, ['by', 'key']);
    return new ConsistentHash();
  }
  switch (routing) {
    case 'round-robin':
      return new RoundRobin();
    case 'random':
      return new Random(host.choose);
    case 'smallest-mailbox':
      return new SmallestMailbox();
    case 'broadcast':
      return undefined;
    default:
      throw optionInvalid(
        'routing',
        "'round-robin', 'random', 'smallest-mailbox', 'broadcast' or { by: 'consistent-hash', key }",
        typeof routing === 'string' ? routing : JSON.stringify(routing),
      );
  }
}
