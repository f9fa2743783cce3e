/**
 * Backpressure from topics to the senders of plain tells.
 *
 * An entity never waits for a subscriber, which may be waiting for that entity. A plain tell has no caller that could retry
 * it either, so its handler may publish into a full buffer. The handler is then *congested* until the buffer has drained.
 * Further tells to it are held back where they are sent, like those to a full mailbox. A handler that calls a congested
 * handler becomes congested too.
 *
 * Other nodes learn of it as a pause of a topic that is named after the handler. The deadlock probes of a paused actor
 * therefore reach the subscriber.
 *
 * Two other conditions spread in the same way. A backlog of an entity's own tells only delays `room()`. A buffer at its
 * last limit also keeps the tells that were already sent from starting.
 */

import { actorError, type Topic } from '@troupe/actors';
import { type BareKernel, type Cell, type EntityAddress, Topics } from '@troupe/actors/host';
import { type Bottleneck, TopicFlow } from '@troupe/actors/internal';
import { Caller } from '@troupe/service-kit/internal';
import { nameOf } from '../errors.ts';
import type { OutputGate } from './output-gate.ts';

/** Multiples of a buffer's limit. Senders are held back early, so that their tells do not make the asks between them fail. */
const SHARE = { congested: 0.75, retried: 1, paused: 8, reserve: 9 } as const;
/** The longest chain of congested handlers. Handlers that call each other would otherwise keep each other congested. */
const DEPTH_MAX = 8;
const PAUSE_NAME = /^troupe\/(topic|backlog|limit) (\d) ([^/]+)\/(.*)$/s;

interface Congestion {
  readonly type: string;
  /** The handler. It is empty for a hook, which a tell to any handler may cause. */
  readonly kind: string;
  /** The number of calls between the handler and the one that publishes. */
  readonly depth: number;
  readonly bottleneck: Bottleneck;
  /** What it began with: a topic's crowded buffer, one at its last limit, or a backlog of tells. */
  readonly source: 'topic' | 'limit' | 'backlog';
  /** The type to which the handler has sent that backlog, if it runs on this node. */
  readonly receiver?: string | undefined;
  /** Whether the handler runs on this node. */
  readonly isLocal: boolean;
  /** Set in the next turn, so that a tell that follows `room()` does not throw. */
  isEnforced: boolean;
  /** The actors that the subscriber has been found to wait for. */
  readonly exempt: WeakSet<Cell>;
  /** The nodes that have been paused. */
  readonly nodes: Set<number>;
}

type Cause = Omit<Congestion, 'isEnforced' | 'exempt' | 'nodes'>;

export class TopicPressure {
  private readonly kernel: BareKernel;
  private readonly flow: TopicFlow;
  private readonly congestions = new Set<Congestion>();
  /** The calls of `room()` in actors, which must learn of new congestions. */
  private readonly watchers = new Set<(congestion: Congestion) => void>();

  constructor(kernel: BareKernel) {
    this.kernel = kernel;
    this.flow = kernel.use(TopicFlow);
    this.flow.watchPauses((name, bottleneck) => {
      const [, prefix, depth, type, kind = ''] = PAUSE_NAME.exec(name) ?? [];
      const source = prefix as Congestion['source'];
      if (type !== undefined) this.add({ type, kind, depth: Number(depth), bottleneck, source, isLocal: false });
    });
  }

  /** Implements `ctx.publish`. @throws TROUPE_VALUE_REFUSED, TROUPE_MAILBOX_FULL */
  publish<T>(gate: OutputGate, topic: Topic<T>, payload: T): void {
    const { kernel } = this;
    const topics = kernel.use(Topics);
    const [crowded] = topics.overflows(topic, SHARE.congested);
    if (crowded !== undefined) {
      this.congest(gate, { bottleneck: crowded.bottleneck, source: 'topic', depth: 0 });
      const [limit] = topics.overflows(topic, SHARE.paused);
      if (limit !== undefined) this.congest(gate, { bottleneck: limit.bottleneck, source: 'limit', depth: 0 });
      const [full] = topics.overflows(topic, shareOf(gate));
      if (full !== undefined) throw cannotPublish(gate, topic.name, full.reason);
    }
    // An entity can be on any node, so the first copy removes the marks of `share`.
    const { bytes, publish } = topics.prepare(topic, kernel.copy(payload, 'payload'));
    gate.publishedBytes += bytes;
    gate.send(() => Caller.outside(publish));
  }

  /** Called when a handler asks or tells an entity. */
  onNestedCall(gate: OutputGate, type: string, kind: string): void {
    if (this.congestions.size === 0) return;
    for (const each of this.congestions) {
      const { bottleneck, source, depth } = each;
      if (concerns(each, type, kind) && depth < DEPTH_MAX)
        this.congest(gate, { bottleneck, source, depth: depth + 1, receiver: source === 'backlog' ? type : undefined });
    }
  }

  /** Delays `room()` on the entities of a type, until the bottleneck has cleared. */
  onBacklog(type: string, receiver: string, bottleneck: Bottleneck): void {
    this.add({ type, kind: '', depth: 0, bottleneck, source: 'backlog', receiver, isLocal: true });
  }

  /** Returns what a plain tell to a handler on this node must wait for before it starts. */
  limitOf(type: string, kind: string): Bottleneck | undefined {
    return this.find((each) => each.source === 'limit' && each.isLocal && concerns(each, type, kind))?.bottleneck;
  }

  /** Reports the congestions of a handler, or of all handlers of a type, to a node that has called it. */
  notify(node: number, type: string, kind: string | undefined): void {
    if (this.congestions.size === 0) return;
    for (const each of this.congestions)
      if (each.isLocal && concerns(each, type, kind ?? each.kind)) this.pause(node, each);
  }

  /** Pauses the actor that tells a congested handler. @throws TROUPE_MAILBOX_FULL outside an actor */
  admitTell(type: string, key: string, kind: string): void {
    const found = this.find((each) => each.source !== 'backlog' && concerns(each, type, kind));
    if (found === undefined) return;
    const sender = this.kernel.current.cell();
    if (sender !== undefined) return this.kernel.admission.blockOnRemote(sender, found.bottleneck);
    if (!found.isEnforced) return;
    const message = `Cannot send '${kind}' to ${nameOf(type, key)}: it leads to a topic whose subscriber is far behind. Await ref.room() before sending again, or give the subscriber another overflow rule.`;
    throw actorError('TROUPE_MAILBOX_FULL', message, { type, key, kind });
  }

  /** Resolves after `pending` has, when no handler of the entity's type is congested. */
  room({ definition: { name } }: EntityAddress, pending: () => Promise<void>): Promise<void> {
    const { admission, current, probes } = this.kernel;
    const ctx = current.context();
    const isOfType = ({ type }: Congestion): boolean => type === name;
    if (ctx === undefined)
      return current.yieldingFirst(async () => {
        await pending();
        for (let found = this.find(isOfType); found !== undefined; found = this.find(isOfType))
          await admission.room(found.bottleneck);
      });
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const waitFor = async ({ source, bottleneck, exempt }: Congestion): Promise<void> => {
      if (!exempt.has(ctx.cell)) await probes.untilRoom(ctx, bottleneck);
      exempt.add(ctx.cell);
      // The subscriber waits for this actor, so the paused tells would stay pending.
      if (source === 'limit' && !bottleneck.isClear) resolve();
    };
    const watch = (each: Congestion): void => {
      if (each.source === 'limit' && isOfType(each)) waitFor(each).catch(reject);
    };
    const waits = [...this.congestions].filter(isOfType).map(waitFor);
    this.watchers.add(watch);
    Promise.all([current.yieldingFirst(pending), ...waits]).then(() => resolve(), reject);
    return promise.finally(() => this.watchers.delete(watch));
  }

  private find(matches: (each: Congestion) => boolean): Congestion | undefined {
    return this.congestions.size === 0 ? undefined : this.congestions.values().find(matches);
  }

  private congest({ activation, kind, isHolding }: OutputGate, cause: Omit<Cause, 'type' | 'kind' | 'isLocal'>): void {
    const type = activation.type.name;
    const isKnown = (each: Congestion): boolean =>
      each.isLocal && each.source === cause.source && concerns(each, type, kind);
    if (isHolding && this.find(isKnown) === undefined) this.add({ ...cause, type, kind, isLocal: true });
  }

  private add(cause: Cause, nodes: Iterable<number> = []): void {
    const { type, depth, bottleneck } = cause;
    const congestion: Congestion = { ...cause, isEnforced: false, exempt: new WeakSet(), nodes: new Set() };
    // The senders of a backlog are waiting, so no call would bring them this congestion before their next burst.
    const senders = depth < DEPTH_MAX ? [...this.congestions].filter(({ receiver }) => receiver === type) : [];
    this.congestions.add(congestion);
    this.kernel.host.turns.later(() => void (congestion.isEnforced = true));
    bottleneck.onClear(() => this.congestions.delete(congestion));
    if (bottleneck.isClear) return;
    for (const node of nodes) this.pause(node, congestion);
    for (const watch of this.watchers) watch(congestion);
    const source = cause.source === 'limit' ? 'limit' : 'backlog';
    for (const sender of senders) {
      const isKnown = (each: Congestion): boolean =>
        each.type === sender.type && each.bottleneck === bottleneck && (source === 'backlog' || each.source === source);
      if (this.find(isKnown) === undefined) this.add({ ...sender, source, bottleneck, depth: depth + 1 }, sender.nodes);
    }
  }

  private pause(node: number, { source, depth, type, kind, bottleneck, nodes }: Congestion): void {
    nodes.add(node);
    this.flow.pause(node, `troupe/${source} ${depth} ${type}/${kind}`, bottleneck);
  }
}

const concerns = (congestion: Congestion, type: string, kind: string): boolean =>
  congestion.type === type && (congestion.kind === kind || congestion.kind === '');

/** The asks of a plain tell have a reserve, which lasts until the tells behind it are paused. */
function shareOf({ isHolding, mustCommit, cannotRetry }: OutputGate): number {
  if (!isHolding || !cannotRetry) return SHARE.retried;
  return mustCommit ? Number.POSITIVE_INFINITY : SHARE.reserve;
}

function cannotPublish({ label, activation: { type, key } }: OutputGate, topic: string, reason: string): Error {
  const message = `${label} cannot publish on '${topic}': ${reason}. No subscriber received the payload. Retry the call after a delay, or give the subscriber another overflow rule.`;
  return actorError('TROUPE_MAILBOX_FULL', message, { topic, type: type.name, key });
}
