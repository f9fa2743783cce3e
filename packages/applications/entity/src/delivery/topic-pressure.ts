/**
 * Backpressure from topics to the senders of plain tells, which only entities with `durable: false` take.
 *
 * An entity never waits for a subscriber, which may be waiting for that entity. A plain tell has no caller that could retry
 * it either, so its handler may publish into a full buffer. The handler is then *congested* until the buffer has drained.
 * Further tells to it are held back where they are sent, like those to a full mailbox. A handler that calls a congested
 * handler becomes congested too.
 *
 * Other nodes learn of it as a pause of a topic that is named after the handler. The deadlock probes of a paused actor
 * therefore reach the subscriber.
 *
 * A backlog of an entity's own plain tells spreads in the same way, but it only delays `room()`.
 */

import { actorError, type Topic } from '@troupe/actors';
import { type BareKernel, type Cell, type EntityAddress, Topics } from '@troupe/actors/host';
import { Bottleneck, TopicFlow } from '@troupe/actors/internal';
import { Caller } from '@troupe/service-kit/internal';
import { nameOf } from '../errors.ts';
import type { OutputGate } from './output-gate.ts';

/** Multiples of a buffer's limit. Senders are held back early, so that their tells do not make the asks between them fail. */
const SHARE = { congested: 0.75, retried: 1, accepted: 8 } as const;
/** The longest chain of congested handlers. Handlers that call each other would otherwise keep each other congested. */
const DEPTH_MAX = 8;
/** How often an actor that waits for a backlog checks its mailbox, in milliseconds. */
const ASK_POLL = 200;
const PAUSE_NAME = /^troupe\/(entity|backlog) (\d) ([^/]+)\/([^\n]*)$/;

interface Congestion {
  readonly type: string;
  /** The handler. It is empty for a hook, which a tell to any handler may cause. */
  readonly kind: string;
  /** The number of calls between the handler and the one that publishes. */
  readonly depth: number;
  readonly bottleneck: Bottleneck;
  /** Whether it began with a backlog of tells, and not with a topic. */
  readonly isBacklog: boolean;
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

type Context = Parameters<BareKernel['probes']['untilRoom']>[0];
type Cause = Omit<Congestion, 'isEnforced' | 'exempt' | 'nodes'>;

export class TopicPressure {
  private readonly kernel: BareKernel;
  private readonly flow: TopicFlow;
  private readonly congestions = new Set<Congestion>();

  constructor(kernel: BareKernel) {
    this.kernel = kernel;
    this.flow = kernel.use(TopicFlow);
    this.flow.watchPauses((name, bottleneck) => {
      const [, cause, depth, type, kind = ''] = PAUSE_NAME.exec(name) ?? [];
      const isBacklog = cause === 'backlog';
      if (type !== undefined) this.add({ type, kind, depth: Number(depth), bottleneck, isBacklog, isLocal: false });
    });
  }

  /** Implements `ctx.publish`. @throws TROUPE_VALUE_REFUSED, TROUPE_MAILBOX_FULL */
  publish<T>(gate: OutputGate, topic: Topic<T>, payload: T): void {
    const { kernel } = this;
    const topics = kernel.use(Topics);
    const [crowded] = topics.overflows(topic, SHARE.congested);
    if (crowded !== undefined) {
      this.congest(gate, { bottleneck: crowded.bottleneck, isBacklog: false, depth: 0 });
      const [full] = topics.overflows(topic, gate.isHolding && gate.cannotRetry ? SHARE.accepted : SHARE.retried);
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
      const { bottleneck, isBacklog, depth } = each;
      if (concerns(each, type, kind) && depth < DEPTH_MAX)
        this.congest(gate, { bottleneck, isBacklog, depth: depth + 1, receiver: isBacklog ? type : undefined });
    }
  }

  /** Delays `room()` on the entities of a type, until the bottleneck has cleared. */
  onBacklog(type: string, receiver: string, bottleneck: Bottleneck): void {
    this.add({ type, kind: '', depth: 0, bottleneck, isBacklog: true, receiver, isLocal: true });
  }

  /** Called when this node answers a call from another node. */
  onAnswer(node: number, type: string, kind: string): void {
    if (this.congestions.size === 0) return;
    for (const each of this.congestions) if (each.isLocal && concerns(each, type, kind)) this.pause(node, each);
  }

  /** Pauses the actor that tells a congested handler. @throws TROUPE_MAILBOX_FULL outside an actor */
  admitTell(type: string, key: string, kind: string): void {
    const found = this.find((each) => !each.isBacklog && concerns(each, type, kind));
    if (found === undefined) return;
    const sender = this.kernel.current.cell();
    if (sender !== undefined) return this.kernel.admission.blockOnRemote(sender, found.bottleneck);
    if (!found.isEnforced) return;
    const message = `Cannot send '${kind}' to ${nameOf(type, key)}: it leads to a topic whose subscriber is far behind. Await ref.room() before sending again, or give the subscriber another overflow rule.`;
    throw actorError('TROUPE_MAILBOX_FULL', message, { type, key, kind });
  }

  /** Resolves after `pending` has, when no handler of the entity's type is congested. */
  room({ definition: { name } }: EntityAddress, pending: () => Promise<void>): Promise<void> {
    const { admission, current } = this.kernel;
    const ctx = current.context();
    const isOfTarget = (each: Congestion): boolean => each.type === name;
    if (ctx === undefined)
      return current.yieldingFirst(async () => {
        await pending();
        for (let found = this.find(isOfTarget); found !== undefined; found = this.find(isOfTarget))
          await admission.room(found.bottleneck);
      });
    const waits = [...this.congestions]
      .filter((each) => isOfTarget(each) && !each.exempt.has(ctx.cell))
      .map((each) => this.waitInActor(ctx, each));
    return Promise.all([current.yieldingFirst(pending), ...waits]).then(() => {});
  }

  /** Probes do not pass through the receivers of a backlog. Any ask that waits for the actor could be theirs, and ends the wait. */
  private async waitInActor(ctx: Context, { bottleneck, isBacklog, exempt }: Congestion): Promise<void> {
    const { probes, timers } = this.kernel;
    if (isBacklog && ctx.cell.hasWaitingAsk) return;
    const wait = new Bottleneck(bottleneck.follow);
    const over = Promise.withResolvers<void>();
    bottleneck.onClear(() => wait.clear(), over.promise);
    const check = (): void => {
      if (ctx.cell.hasWaitingAsk) wait.clear();
      else timer = timers.after(ASK_POLL, check);
    };
    let timer = isBacklog ? timers.after(ASK_POLL, check) : undefined;
    try {
      await probes.untilRoom(ctx, wait);
      if (!wait.isClear) exempt.add(ctx.cell);
    } finally {
      timers.cancel(timer);
      over.resolve();
    }
  }

  private find(matches: (each: Congestion) => boolean): Congestion | undefined {
    return this.congestions.size === 0 ? undefined : this.congestions.values().find(matches);
  }

  private congest({ activation, kind, isHolding }: OutputGate, cause: Omit<Cause, 'type' | 'kind' | 'isLocal'>): void {
    const type = activation.type.name;
    const isKnown = (each: Congestion): boolean =>
      each.isLocal && each.isBacklog === cause.isBacklog && concerns(each, type, kind);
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
    for (const sender of senders)
      if (this.find((each) => each.type === sender.type && each.bottleneck === bottleneck) === undefined)
        this.add({ ...sender, bottleneck, depth: depth + 1 }, sender.nodes);
  }

  private pause(node: number, { isBacklog, depth, type, kind, bottleneck, nodes }: Congestion): void {
    nodes.add(node);
    this.flow.pause(node, `troupe/${isBacklog ? 'backlog' : 'entity'} ${depth} ${type}/${kind}`, bottleneck);
  }
}

const concerns = (congestion: Congestion, type: string, kind: string): boolean =>
  congestion.type === type && (congestion.kind === kind || congestion.kind === '');

function cannotPublish({ label, activation: { type, key } }: OutputGate, topic: string, reason: string): Error {
  const message = `${label} cannot publish on '${topic}': ${reason}. No subscriber received the payload. Retry the call after a delay, or give the subscriber another overflow rule.`;
  return actorError('TROUPE_MAILBOX_FULL', message, { topic, type: type.name, key });
}
