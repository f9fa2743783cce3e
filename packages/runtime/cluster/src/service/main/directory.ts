/**
 * Extends the receptionist and the topics to other processes. Main nodes exchange these messages, and each serves the
 * workers of its process.
 *
 * Every process keeps only its own registrations. It asks its peers for a key while a local actor watches that key, and
 * they send their list again whenever it changes.
 */

import { isRef, type Kernel } from '@troupe/actors';
import { type ActorRef, type Channel, NEWS, Receptionist, type RemoteOffers, TIE, Topics } from '@troupe/actors/host';
import type { ClusterNode } from '../node/cluster-node.ts';

type DirectoryMessage =
  | { readonly op: 'cluster-find' | 'cluster-watch' | 'cluster-unwatch'; readonly key: string }
  | { readonly op: 'cluster-offers'; readonly key: string; readonly refs: readonly ActorRef[] }
  | { readonly op: 'cluster-publish'; readonly topic: string; readonly payload: unknown; readonly except?: string[] };

/** How long `find` waits for a process, in milliseconds. */
const FIND_TIMEOUT = 2_000;
/** The most keys that one process may watch here. */
const WATCHES_MAX = 65_536;
/** Longer keys stay within their process. */
const KEY_LENGTH_MAX = 1_024;
/** On the wire, a key starts with one of these. */
const DEFINITION = 'd';
const TEXT = 't';

export class Directory implements RemoteOffers {
  private readonly kernel: Kernel;
  private readonly node: ClusterNode;
  private readonly receptionist: Receptionist;
  private readonly channel: Channel<DirectoryMessage>;
  /** The main nodes of the peers. */
  private readonly mains = new Set<number>();
  /** For each key that is watched in this process, the actors of each peer. */
  private readonly watched = new Map<string, Map<number, readonly ActorRef[]>>();
  /** For each peer, the wire keys that it watches, with the list that it was last sent. */
  private readonly served = new Map<number, Map<string, readonly ActorRef[]>>();

  constructor(kernel: Kernel, node: ClusterNode, listedTopics: ReadonlySet<string>) {
    this.kernel = kernel;
    this.node = node;
    this.receptionist = kernel.use(Receptionist);
    this.receptionist.remote = this;
    const topics = kernel.use(Topics);
    node.topics.mains = this.mains;
    for (const topic of listedTopics) topics.expect(topic);
    const key = ['key', (value: unknown) => typeof value === 'string' && value.length <= KEY_LENGTH_MAX] as const;
    const ownRefs = (value: unknown, from: number): boolean =>
      Array.isArray(value) &&
      value.every((ref) => isRef(ref) && node.processOf(ref.nodeIndex) === node.processOf(from));
    this.channel = kernel.control.register<DirectoryMessage>({
      'cluster-find': { fields: [key], reply: ownRefs, handle: (_, { key }) => this.listed(key) },
      'cluster-watch': { fields: [key], kind: TIE, handle: (from, { key }) => this.serve(from, key) },
      'cluster-unwatch': { fields: [key], kind: TIE, handle: (from, { key }) => this.served.get(from)?.delete(key) },
      'cluster-offers': {
        fields: [key, ['refs', ownRefs]],
        kind: TIE,
        handle: (from, offers) => this.learn(from, offers),
      },
      'cluster-publish': {
        fields: [
          ['topic', (topic) => listedTopics.has(topic as string)],
          ['except', (names) => names === undefined || Array.isArray(names)],
        ],
        kind: NEWS,
        handle: (from, { topic, payload, except = [] }) => topics.relayIn(from, topic, payload, except),
      },
    });
    kernel.events.listen(this);
  }

  addPeer(main: number): void {
    this.mains.add(main);
    if (this.kernel.isUp(main)) this.onNodeUp(main);
  }

  removePeer(main: number): void {
    this.mains.delete(main);
    this.forgetOffers(main);
  }

  onNodeUp(main: number): void {
    if (this.mains.has(main)) for (const key of this.watched.keys()) this.send([main], 'cluster-watch', key);
  }

  onNodeDown(main: number): void {
    this.served.delete(main);
    this.forgetOffers(main);
  }

  /** Called when a definition has been listed, which may change any list. */
  onListed(definitionKey: string): void {
    if (this.watched.has(definitionKey)) this.send(this.mains, 'cluster-watch', definitionKey);
    for (const [main, keys] of this.served) for (const key of keys.keys()) this.update(main, key, this.listed(key));
  }

  list(key: string): readonly ActorRef[] {
    const lists = [...(this.watched.get(key) ?? [])];
    return lists.sort(([a], [b]) => a - b).flatMap(([, refs]) => refs);
  }

  async find(localKey: string): Promise<readonly ActorRef[]> {
    const key = this.wireKey(localKey);
    if (key === undefined) return [];
    const { timers } = this.kernel;
    const late = Promise.withResolvers<[]>();
    const timer = timers.after(FIND_TIMEOUT, () => late.resolve([]));
    const ask = (main: number): Promise<unknown> =>
      this.channel.call(main, { op: 'cluster-find', key }).catch(() => []);
    const lists = await Promise.all([...this.mains].map((main) => Promise.race([ask(main), late.promise])));
    timers.cancel(timer);
    return lists.flat() as ActorRef[];
  }

  setWatched(key: string, isWatched: boolean): void {
    if (isWatched === this.watched.has(key)) return;
    if (isWatched) this.watched.set(key, new Map());
    else this.watched.delete(key);
    this.send(this.mains, isWatched ? 'cluster-watch' : 'cluster-unwatch', key);
  }

  onChange(localKey: string): void {
    const key = this.wireKey(localKey);
    if (key === undefined) return;
    let refs: readonly ActorRef[] | undefined;
    for (const [main, keys] of this.served) if (keys.has(key)) this.update(main, key, (refs ??= this.listed(key)));
  }

  private serve(main: number, key: string): void {
    const keys = this.served.get(main) ?? new Map();
    if (!keys.has(key) && keys.size >= WATCHES_MAX) throw new Error(`more than ${WATCHES_MAX} watched keys`);
    const refs = this.listed(key);
    this.served.set(main, keys.set(key, refs));
    // Send even an empty list, because a list for an earlier watch of this key may still be in flight.
    this.trySend(main, { op: 'cluster-offers', key, refs });
  }

  private update(main: number, key: string, refs: readonly ActorRef[]): void {
    const keys = this.served.get(main);
    const sent = keys?.get(key);
    if (sent === undefined || (sent.length === refs.length && sent.every((ref, at) => ref === refs[at]))) return;
    keys?.set(key, refs);
    this.trySend(main, { op: 'cluster-offers', key, refs });
  }

  private learn(main: number, { key, refs }: { readonly key: string; readonly refs: readonly ActorRef[] }): void {
    const localKey = this.localKey(key);
    const lists = localKey === undefined ? undefined : this.watched.get(localKey);
    if (lists === undefined || !this.mains.has(main) || (refs.length === 0 && !lists.has(main))) return;
    lists.set(main, refs);
    this.receptionist.changed(localKey as string);
  }

  private forgetOffers(main: number): void {
    for (const [key, lists] of this.watched) if (lists.delete(main)) this.receptionist.changed(key);
  }

  /** Returns the actors of this process for a wire key, without those that other processes may not reach. */
  private listed(key: string): readonly ActorRef[] {
    const localKey = this.localKey(key);
    const refs = localKey === undefined ? [] : this.receptionist.listOwn(localKey);
    return refs.filter((ref) => this.node.allowed.byKey(ref.interface.key) !== undefined);
  }

  /** Returns undefined for a key that stays within the process, such as that of an unlisted definition. */
  private wireKey(key: string): string | undefined {
    const name = this.node.allowed.byKey(key)?.name;
    if (name !== undefined) return DEFINITION + name;
    return key.startsWith('file:') || key.length >= KEY_LENGTH_MAX ? undefined : TEXT + key;
  }

  private localKey(key: string): string | undefined {
    const local = key.startsWith(DEFINITION) ? this.node.allowed.byName(key.slice(1))?.key : key.slice(1);
    return local !== undefined && this.wireKey(local) === key ? local : undefined;
  }

  private send(mains: Iterable<number>, op: 'cluster-watch' | 'cluster-unwatch', localKey: string): void {
    const key = this.wireKey(localKey);
    if (key !== undefined) for (const main of mains) this.trySend(main, { op, key });
  }

  private trySend(main: number, message: DirectoryMessage): void {
    try {
      if (this.kernel.isUp(main)) this.channel.send(main, message);
    } catch (error) {
      this.kernel.refusals.add('a message for another process', { to: this.kernel.nodeName(main), err: error });
    }
  }
}
