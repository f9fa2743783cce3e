/** Computes what to send to each node of a fresh system to restore a snapshot. It has no side effects. */

import { SetsByKey } from '../collections/sets-by-key.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { SHUTDOWN, type StopReason } from '../lifecycle/reason.ts';
import type { OverflowRule } from '../mailbox/mailbox-policy.ts';
import { type Address, MAIN_NODE } from '../nodes/wire.ts';
import type { ChildPolicy } from '../supervision/policy.ts';
import { mustRestart } from '../supervision/supervisor-core.ts';
import { ActorAddress, actorText, keyOf } from './actor-address.ts';
import { type ActorDetails, byRank, UNRANKED } from './actor-details.ts';
import type { InterruptedAsk } from './interruption.ts';
import type { OutlineRefs } from './outline.ts';
import {
  type ActorSnapshot,
  type MessageInFlight,
  type MessageSnapshot,
  messagesNotBegun,
  type SignalSnapshot,
  type SystemSnapshot,
} from './system-snapshot.ts';

/** The mailbox of an actor whose spawn overrode that of its definition. */
export interface SpawnedMailbox {
  readonly capacity: number;
  readonly overflow: OverflowRule | undefined;
  /** By the name of the handler. */
  readonly rules: ReadonlyMap<string, OverflowRule | undefined>;
}

/** The part of an actor that is needed before any refs exist. Nodes are given by index. */
export interface Head {
  readonly id: number;
  readonly key: string;
  readonly name: string | undefined;
  readonly parent: Address;
  readonly policy: ChildPolicy;
  readonly mailbox: SpawnedMailbox | undefined;
  /** The version of its state, or undefined if it has no state. */
  readonly version: number | undefined;
  readonly suspended: ActorSnapshot['suspended'];
  readonly behaviours: readonly string[];
}

/** An `InterruptedAsk` with an address instead of a ref. */
type AskOfBefore = Omit<InterruptedAsk, 'target'> & { readonly target: ActorAddress };

/** The queued message of the timer with this name. */
export interface FiredTimer {
  readonly timer: string;
}

/** The rest of an actor, which may contain refs. */
export interface Body
  extends Omit<
    ActorSnapshot,
    'node' | 'definition' | 'name' | 'parent' | 'policy' | 'overflow' | 'suspended' | 'serving' | 'asks' | 'mailbox'
  > {
  readonly record: 'actor';
  readonly details: ActorDetails;
  /** Present if the body was planned from an outline, so that its values are in a record that was sent before it. */
  readonly refs?: OutlineRefs;
  readonly mailbox: readonly (MessageSnapshot | FiredTimer)[];
  /**
   * The remote actors that monitor this one. They are restored first, so that they get the real reason if it stops
   * immediately.
   */
  readonly watchers: readonly Address[];
  /** Its permanent stop was in flight and will be resent, so unlike other failed actors it is not restarted. */
  readonly hasStoppedPermanently: boolean;
  /** Its links to actors that are not restored. */
  readonly broken: readonly ActorAddress[];
  readonly interrupted:
    | { readonly serving: MessageSnapshot | SignalSnapshot; readonly asks: readonly AskOfBefore[] }
    | undefined;
}

/** A remote child, as its supervisor's node needs it. */
export interface ChildElsewhere extends Pick<Head, 'id' | 'key' | 'name' | 'policy' | 'mailbox'> {
  readonly record: 'child';
  readonly parent: number;
  /** It started after the local children with ids up to this one, and before the others. */
  readonly after: number;
  readonly node: number;
  readonly argument: unknown;
  readonly offer: string | undefined;
}

/** A message that was in flight. Its original node sends it again. */
export interface Resent {
  readonly record: 'resent';
  readonly to: number;
  /** Whether it is a tell or an ask for a known handler of a restored actor. */
  readonly hasTarget: boolean;
  readonly message: Extract<MessageInFlight, { type: 'message' | 'control' }>;
}

/** A registration, as the main node's receptionist needs it. */
export interface Offer {
  readonly record: 'offer';
  readonly key: string;
  readonly actor: ActorAddress;
}

export type PlanRecord = Offer | Body | ChildElsewhere | Resent;

export interface NodePlan {
  readonly node: number;
  readonly lastId: number;
  /** The node's clock stamp in the snapshot, or undefined if there was no clock. */
  readonly stamp: unknown;
  /** The keys of the definitions that the node loads. */
  readonly own: readonly string[];
  readonly heads: readonly Head[];
  readonly records: readonly PlanRecord[];
}

export interface RestorePlan {
  readonly nodes: readonly NodePlan[];
  /** The actors that are not restored because their supervisor had already stopped. */
  readonly orphans: readonly string[];
  /** The supervisors with children on several nodes, if the snapshot lacks their start order. */
  readonly unordered: readonly string[];
}

/** Control messages that are not resent, because the stream's reader or the caller of `spawn` no longer exists. */
const UNWANTED: ReadonlySet<string> = new Set(['stream-item', 'spawn']);

/** Whether it is a request to stop an actor after the messages on the other lane. */
const followsMessages = ({ message }: Resent): boolean =>
  message.type === 'control' && (message.op === 'stop' || message.op === 'child-discard');

const NO_DETAILS: ActorDetails = {};

/** @param rootId the id of the new system's root actor */
export function restorePlan({ nodes: names }: Kernel, rootId: number, snapshot: SystemSnapshot): RestorePlan {
  const indexOf = (node: string): number => names.all.indexOf(node);
  const { actors, orphans } = withSupervisors(snapshot.actors);
  const gone = new Set(orphans.map(keyOf));
  const restored = new Set(actors.map(keyOf));
  const takenBack = new TakenBack(actors, snapshot);
  const details = new Map(snapshot.details?.map((each) => [keyOf(each), each]));
  const detailsOf = (actor: ActorSnapshot): ActorDetails => details.get(keyOf(actor)) ?? NO_DETAILS;
  const kindsOf = new Map(snapshot.definitions.map(({ key, kinds }) => [key, kinds]));
  const mailboxOf = (actor: ActorSnapshot): SpawnedMailbox | undefined =>
    actor.overflow && {
      capacity: actor.overflow.capacity,
      overflow: detailsOf(actor).overflow,
      rules: new Map(kindsOf.get(actor.definition)?.map((kind, at) => [kind, actor.overflow?.rules[at]])),
    };
  const parentOf = ({ parent }: ActorSnapshot): Address =>
    parent === undefined ? [MAIN_NODE, rootId] : [indexOf(parent.node), parent.id];
  const watchers = new SetsByKey<string, Address>();
  const monitors = actors.flatMap((actor) =>
    actor.monitors.map((target, at) => ({ actor, target, rank: detailsOf(actor).monitors?.[at] ?? UNRANKED })),
  );
  for (const { actor, target } of byRank(monitors))
    if (target.node !== actor.node) watchers.add(keyOf(target), [indexOf(actor.node), actor.id]);
  const ended = endedPermanently(snapshot);
  const recorded = new Map(snapshot.nodes.map((node) => [node.name, node]));
  // In a cluster snapshot, a top-level actor without a position was a local child of its process's root. Any other was
  // still being spawned, unless an earlier release recorded it.
  const startOf = (child: ActorSnapshot): NonNullable<ActorDetails['start']> => {
    const wasLocal = child.parent === undefined && recorded.get(child.node)?.process !== undefined;
    return detailsOf(child).start ?? [wasLocal ? child.id : UNRANKED, -1];
  };
  // Include nodes that the snapshot lacks. Such a node may have exited earlier, and states may have refs to its actors.
  const nodes = names.all.map((name): NodePlan => {
    const { lastId = 0, stamp } = recorded.get(name) ?? {};
    const own = actors.filter(({ node }) => node === name);
    const children = actors.filter(({ node, parent }) => node !== name && (parent?.node ?? names.all[0]) === name);
    const resent = snapshot.channels
      .filter(({ from }) => from === name)
      .flatMap(({ to, messages }) =>
        messages
          .filter((message) =>
            message.type === 'control'
              ? !UNWANTED.has(message.op) &&
                (message.op !== 'child-ended' ||
                  ended.has(keyOf({ node: name, id: (message.message as { readonly id: number }).id })))
              : message.type === 'message' && takenBack.keeps(message, message.to),
          )
          .map((message) => {
            const hasTarget =
              message.type === 'message' &&
              restored.has(keyOf(message.to)) &&
              kindsOf.get(message.to.definition)?.includes(message.kind) === true;
            return { record: 'resent', to: indexOf(to), hasTarget, message } as Resent;
          }),
      )
      .sort((a, b) => Number(followsMessages(a)) - Number(followsMessages(b)));
    return {
      node: indexOf(name),
      lastId,
      stamp,
      own: [...new Set([...own, ...children].map(({ definition }) => definition))],
      heads: own.map((actor) => headOf(actor, mailboxOf(actor), parentOf(actor))),
      records: [
        ...(name === names.all[0] ? offersOf(actors, snapshot, detailsOf) : []),
        ...own.map((actor) =>
          bodyOf(actor, detailsOf(actor), takenBack, [...watchers.of(keyOf(actor))], ended.has(keyOf(actor)), gone),
        ),
        ...children
          .map((child) => ({ child, start: startOf(child) }))
          .sort(({ start: a }, { start: b }) => a[0] - b[0] || a[1] - b[1])
          .map(({ child, start: [after] }) =>
            childOf(child, mailboxOf(child), parentOf(child), after, indexOf(child.node)),
          ),
        ...resent,
      ],
    };
  });
  const unordered = unorderedIn(actors, detailsOf);
  return { nodes, orphans: orphans.map(({ node, name, id }) => `${node}/${name ?? id}`), unordered };
}

function unorderedIn(actors: readonly ActorSnapshot[], detailsOf: (actor: ActorSnapshot) => ActorDetails): string[] {
  const nodes = new SetsByKey<string, string>();
  for (const child of actors)
    if (child.parent !== undefined && detailsOf(child).start === undefined) nodes.add(keyOf(child.parent), child.node);
  // A suspended supervisor may be waiting for a spawn. That child has no position yet, and rightly comes last.
  return actors.filter((actor) => actor.suspended === undefined && nodes.of(keyOf(actor)).size > 1).map(actorText);
}

/** Returns all registrations in their original order. Those that were in flight follow the others. */
function offersOf(
  actors: readonly ActorSnapshot[],
  { channels }: SystemSnapshot,
  detailsOf: (actor: ActorSnapshot) => ActorDetails,
): Offer[] {
  const inFlight = new Map<string, number>();
  for (const { messages } of channels)
    for (const each of messages) {
      if (each.type !== 'control' || each.op !== 'offer') continue;
      const { key, ref } = each.message as { readonly key: string; readonly ref: ActorAddress };
      inFlight.set(`${keyOf(ref)} ${key}`, inFlight.size);
    }
  const offers = actors.flatMap((actor) =>
    actor.offers.map((key, at) => ({
      key,
      actor: new ActorAddress(actor.node, actor.id, actor.definition, actor.name),
      rank: detailsOf(actor).offers?.[at] ?? UNRANKED,
      arrival: inFlight.get(`${keyOf(actor)} ${key}`) ?? -1,
    })),
  );
  offers.sort((a, b) => a.arrival - b.arrival || a.rank - b.rank);
  return offers.map(({ key, actor }) => ({ record: 'offer', key, actor }));
}

function headOf(actor: ActorSnapshot, mailbox: SpawnedMailbox | undefined, parent: Address): Head {
  const { id, definition: key, name, policy, hasFailed, version = 1, suspended, behaviours } = actor;
  return { id, key, name, parent, policy, mailbox, version: hasFailed ? undefined : version, suspended, behaviours };
}

function bodyOf(
  actor: ActorSnapshot,
  details: ActorDetails,
  takenBack: TakenBack,
  watchers: Body['watchers'],
  hasStoppedPermanently: boolean,
  gone: ReadonlySet<string>,
): Body {
  const { node: _n, definition: _d, name: _m, parent: _p, policy: _y, overflow: _o, ...rest } = actor;
  const { suspended, serving, asks: _a, mailbox: _b, stash, ...body } = rest;
  return {
    record: 'actor',
    ...body,
    details,
    watchers,
    hasStoppedPermanently,
    broken: actor.links.filter((other) => gone.has(keyOf(other))),
    mailbox: withFiredTimers(actor, details).filter((message) => 'timer' in message || takenBack.keeps(message, actor)),
    stash: stash.filter((message) => takenBack.keeps(message, actor)),
    interrupted:
      suspended === undefined || serving === undefined ? undefined : { serving, asks: takenBack.asksOf(actor) },
  };
}

/** Returns the mailbox with the messages of timers at their positions. */
function withFiredTimers({ mailbox, timers }: ActorSnapshot, details: ActorDetails): Body['mailbox'] {
  if (details.timers === undefined) return mailbox;
  // The application may have removed or postponed a timer in the snapshot.
  const names = new Set(
    timers.filter(({ left, period }) => left === 0 || period !== undefined).map(({ name }) => name),
  );
  const fired = details.timers
    .filter(({ name }) => names.has(name))
    .flatMap(({ name, queued }) => queued.map((rank) => ({ entry: { timer: name }, rank })));
  if (fired.length === 0) return mailbox;
  const ahead = byRank(fired).map(({ entry, rank }, earlier) => ({ entry, rank: rank - earlier }));
  return byRank([...ahead, ...mailbox.map((entry, rank) => ({ entry, rank }))]).map(({ entry }) => entry);
}

function childOf(
  { id, definition: key, name, argument, policy, offers }: ActorSnapshot,
  mailbox: SpawnedMailbox | undefined,
  [, parent]: Address,
  after: number,
  node: number,
): ChildElsewhere {
  const [offer] = offers;
  return { record: 'child', parent, after, node, id, key, name, argument, policy, mailbox, offer };
}

/** Returns the keys of the actors whose permanent stop was in flight, to or from their supervisor. */
function endedPermanently({ actors, channels }: SystemSnapshot): ReadonlySet<string> {
  const policies = new Map(actors.map((actor) => [keyOf(actor), actor.policy]));
  const ended = new Set<string>();
  for (const { from, to, messages } of channels)
    for (const each of messages) {
      if (each.type !== 'control') continue;
      const { id, reason = SHUTDOWN } = each.message as { readonly id: number; readonly reason?: StopReason };
      const child = keyOf({ node: each.op === 'child-ended' ? from : to, id });
      const policy = policies.get(child);
      if (each.op === 'child-discard') ended.add(child);
      else if (each.op === 'child-ended' && policy !== undefined && !mustRestart(policy, reason)) ended.add(child);
    }
  return ended;
}

/** Separates out the actors whose supervisor is missing, and their descendants. */
export function withSupervisors(actors: readonly ActorSnapshot[]): {
  readonly actors: readonly ActorSnapshot[];
  readonly orphans: readonly ActorSnapshot[];
} {
  const all = new Map(actors.map((actor) => [keyOf(actor), actor]));
  const known = new Map<string, boolean>();
  const isSupervised = (actor: ActorSnapshot): boolean => {
    const path: string[] = [];
    let answer: boolean | undefined;
    for (let at: ActorSnapshot | undefined = actor; answer === undefined;) {
      if (at === undefined || path.includes(keyOf(at))) answer = false;
      else {
        answer = known.get(keyOf(at)) ?? (at.parent === undefined ? true : undefined);
        path.push(keyOf(at));
        at = at.parent === undefined ? undefined : all.get(keyOf(at.parent));
      }
    }
    for (const key of path) known.set(key, answer);
    return answer;
  };
  return { actors: actors.filter(isSupervised), orphans: actors.filter((actor) => !isSupervised(actor)) };
}

/**
 * The unstarted asks that are withdrawn on restore: those of interrupted handlers, whose `resume` may ask again, and
 * those whose cancellation was in flight. So are all requests to a member on disk, whose store may have them by now.
 */
class TakenBack {
  private readonly asks = new Set<number>();
  private readonly answers = new Map<number, unknown>();
  private readonly onDisk: ReadonlySet<string>;

  constructor(actors: readonly ActorSnapshot[], snapshot: SystemSnapshot) {
    this.onDisk = new Set(actors.filter(({ core }) => core?.isInMemory === false).map(keyOf));
    const waiting = new Set<number | undefined>();
    for (const { ask } of messagesNotBegun(snapshot)) waiting.add(ask);
    for (const { messages } of snapshot.channels) {
      for (const message of messages) {
        if (message.type === 'cancellation' && waiting.has(message.ask)) this.asks.add(message.ask);
        else if (message.type === 'answer') this.answers.set(message.ask, message.value);
      }
    }
    for (const { suspended, asks } of actors)
      if (suspended !== undefined) for (const { ask } of asks) if (waiting.has(ask)) this.asks.add(ask);
  }

  keeps({ ask, kind }: MessageSnapshot, to: Pick<ActorAddress, 'node' | 'id'>): boolean {
    if (kind === 'request' && this.onDisk.has(keyOf(to))) return false;
    return ask === undefined || !this.asks.has(ask);
  }

  /** Returns the progress of each of an interrupted actor's asks, in order. */
  asksOf({ asks }: ActorSnapshot): AskOfBefore[] {
    return asks.map(({ ask, target, kind }) => {
      const isAnswered = this.answers.has(ask);
      const isUnstarted = this.asks.has(ask) && !this.onDisk.has(keyOf(target));
      const progress = isAnswered ? 'answered' : isUnstarted ? 'not begun' : 'begun';
      return { target, kind, progress, answer: this.answers.get(ask) };
    });
  }
}
