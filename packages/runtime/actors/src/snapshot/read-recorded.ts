/**
 * Decodes the contents of a snapshot. The bytes come from another thread or a file, so any input must yield either a
 * valid value or an error.
 */

import { DATA, isCount, MAIN_NODE } from '../nodes/wire.ts';
import { ActorAddress, actorText, keyOf } from './actor-address.ts';
import { type ActorDetails, type NodeOrder, UNRANKED } from './actor-details.ts';
import type { ActorRecord, FlightRecord } from './actor-record.ts';
import { checkActor, checkInFlight, invalid } from './check-snapshot.ts';
import { recordsOf } from './read-records.ts';
import { RecordedAddresses } from './recorded-refs.ts';
import type { RecordedNode, RecordedSnapshot } from './recorded-snapshot.ts';
import { laneIn, senderOf } from './snapshot-control.ts';
import type {
  ActorSnapshot,
  ChannelOfNodes,
  DefinitionSnapshot,
  MessageInFlight,
  SuspendedActor,
  SystemSnapshot,
} from './system-snapshot.ts';

export type Contents = Pick<SystemSnapshot, 'definitions' | 'actors' | 'channels' | 'suspended' | 'details'>;
type Channel = ChannelOfNodes & { readonly messages: MessageInFlight[] };

interface ReadOptions {
  /** Maps the receptionist keys that routers follow. */
  readonly offerNow?: (key: string) => string;
  /** Whether to read a large actor from its [outline](./outline.ts). */
  readonly usesOutlines?: boolean;
}

/** @throws TROUPE_SNAPSHOT_INVALID */
export function readContents(recorded: RecordedSnapshot, options: ReadOptions = {}): Contents {
  const reader = new Reader(recorded);
  for (const node of recorded.nodes) {
    try {
      reader.read(node, options);
    } catch (cause) {
      throw invalid(`the data recorded by ${node.name}`, 'records of actors and messages', 'something else', cause);
    }
  }
  return reader.contents();
}

class Reader {
  private readonly recorded: RecordedSnapshot;
  private readonly definitions = new Map<string, DefinitionSnapshot>();
  private readonly usedVersions = new Set<DefinitionSnapshot>();
  private readonly actors: ActorSnapshot[] = [];
  private readonly channels = new Map<string, Channel>();
  private readonly details = new Map<string, ActorDetails>();

  constructor(recorded: RecordedSnapshot) {
    this.recorded = recorded;
  }

  read({ name, definitions, pieces }: RecordedNode, { offerNow, usesOutlines }: ReadOptions): void {
    for (const definition of definitions)
      if (!this.definitions.has(definition.key)) this.definitions.set(definition.key, definition);
    const addresses = new RecordedAddresses(this.recorded.names, definitions, offerNow);
    for (const record of recordsOf(pieces, addresses, usesOutlines)) {
      if ('channel' in (record as object)) this.takeMessage(name, record as FlightRecord);
      else this.takeActor(name, definitions, record as ActorRecord);
    }
  }

  contents(): Contents {
    const order = new Map(this.recorded.nodes.map(({ name }, at) => [name, at]));
    const place = (node: string): number => order.get(node) as number;
    const actors = this.actors.sort((a, b) => place(a.node) - place(b.node) || a.id - b.id);
    const suspended: SuspendedActor[] = [];
    for (const actor of actors) {
      const { node, id, suspended: why } = actor;
      if (why !== undefined) suspended.push({ actor: actorText(actor), node, id, why });
    }
    this.takeOrders(this.recorded.nodes.flatMap((node) => node.order ?? []));
    return {
      definitions: [...this.definitions.values()].sort((a, b) => (a.key < b.key ? -1 : 1)),
      actors,
      channels: [...this.channels.values()].sort(
        (a, b) => place(a.from) - place(b.from) || place(a.to) - place(b.to) || (a.lane < b.lane ? 1 : -1),
      ),
      suspended,
      details: this.details.size === 0 ? undefined : this.detailsInOrder(),
    };
  }

  /** The order is that of the actors, so that a snapshot equals its encoded and decoded copy. */
  private detailsInOrder(): Contents['details'] {
    return this.actors.flatMap(({ node, id }) => {
      const details = this.details.get(keyOf({ node, id }));
      return details === undefined ? [] : { ...details, node, id };
    });
  }

  /** Adds the positions in the nodes' tables to the details of the actors. */
  private takeOrders(orders: readonly NodeOrder[]): void {
    const { names } = this.recorded;
    const addressAt = (list: readonly number[], at: number): string => `${names[list[at] as number]}/${list[at + 1]}`;
    const starts = new Map<string, readonly [after: number, rank: number]>();
    const ranks = new Map<string, number>();
    for (const { children, offers } of orders) {
      for (let at = 0; at < children.length; at += 3) starts.set(addressAt(children, at), [children[at + 2] ?? 0, at]);
      for (const { key, actors } of offers)
        for (let at = 0; at < actors.length; at += 2) ranks.set(`${addressAt(actors, at)} ${key}`, ranks.size);
    }
    if (starts.size + ranks.size === 0) return;
    for (const { node, id, offers: keys } of this.actors) {
      const actor = keyOf({ node, id });
      const start = starts.get(actor);
      const offers = keys.map((key) => ranks.get(`${actor} ${key}`) ?? UNRANKED);
      if (start === undefined && offers.length === 0) continue;
      this.details.set(actor, { ...this.details.get(actor), ...(start && { start }), offers });
    }
  }

  /** The version of a recorded actor prevails, because a ref to a stopped actor may have the handlers of earlier code. */
  private useVersion(definition: DefinitionSnapshot): void {
    if (this.usedVersions.has(definition)) return;
    const { key, kinds } = definition;
    const known = this.definitions.get(key) as DefinitionSnapshot;
    if (this.usedVersions.has(known) && known.kinds.join() !== kinds.join())
      throw new TypeError(`two versions of ${key}`);
    this.usedVersions.add(definition);
    this.definitions.set(key, definition);
  }

  private takeActor(node: string, definitions: readonly DefinitionSnapshot[], record: ActorRecord): void {
    const { id, name, argument, state, parent } = record;
    const actor: { readonly [K in keyof ActorSnapshot]: unknown } = {
      node,
      id,
      name,
      definition: definitions[record.definition as number]?.key,
      parent: this.isRoot(parent) ? undefined : parent,
      argument,
      state,
      hasFailed: record.hasFailed ?? false,
      behaviours: record.behaviours ?? [],
      signals: record.signals ?? [],
      mailbox: record.mailbox ?? [],
      stash: record.stash ?? [],
      timers: record.timers ?? [],
      links: record.links ?? [],
      monitors: record.monitors ?? [],
      offers: record.offers ?? [],
      topics: record.topics ?? [],
      watches: record.watches ?? [],
      policy: record.policy ?? this.recorded.policy,
      overflow: record.overflow,
      suspended: record.suspended,
      serving: record.serving,
      asks: record.asks ?? [],
      core: record.core,
      ...(record.version !== undefined && { version: record.version }),
    };
    checkActor(actor, 'an actor');
    this.useVersion(definitions[record.definition as number] as DefinitionSnapshot);
    this.actors.push(actor as ActorSnapshot);
    if (record.details !== undefined) this.details.set(keyOf({ node, id: id as number }), record.details);
  }

  private takeMessage(node: string, { channel: number, ...message }: FlightRecord): void {
    const key = `${number} to ${node}`;
    let channel = this.channels.get(key);
    if (channel === undefined) {
      const { names, nodes } = this.recorded;
      const from = isCount(number) ? names[senderOf(number)] : undefined;
      if (from === undefined || !nodes.some(({ name }) => name === from))
        throw new TypeError('a channel from an unknown node');
      channel = { from, to: node, lane: laneIn(number) === DATA ? 'messages' : 'answers', messages: [] };
      this.channels.set(key, channel);
    }
    checkInFlight(message, 'a message');
    channel.messages.push(message as unknown as MessageInFlight);
  }

  private isRoot(parent: unknown): boolean {
    const { names, root, nodes } = this.recorded;
    if (!(parent instanceof ActorAddress)) return false;
    if (parent.node === names[MAIN_NODE] && parent.id === root) return true;
    return nodes.some((node) => node.root === parent.id && node.name === parent.node);
  }
}
