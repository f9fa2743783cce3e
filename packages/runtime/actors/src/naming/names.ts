/**
 * The registry of actor names, which are unique in a system. The main node keeps the table, and other nodes query it.
 */

import { Cell } from '../cell/cell.ts';
import { actorError } from '../errors.ts';
import type { Milliseconds } from '../host/host.ts';
import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { NamePort } from '../kernel/ports.ts';
import { checkName } from '../lifecycle/registry-keys.ts';
import type { Channel } from '../nodes/control.ts';
import { NodeQuota } from '../nodes/node-quota.ts';
import { MAIN_NODE } from '../nodes/wire.ts';
import type { ActorRef } from '../send/ref.ts';
import type { Child } from '../supervision/family.ts';
import { NameCache } from './name-cache.ts';
import { type NameMessage, nameMessages } from './name-messages.ts';

/** How long to wait for a node to confirm that its earlier messages have arrived. */
const SYNC_TIMEOUT: Milliseconds = 1_000;

interface Entry {
  /** Undefined while the actor is starting. */
  ref: ActorRef | undefined;
  /** The actor's node. */
  readonly node: number;
  /** The node of the actor's supervisor. If that node exits, the actor is stopped shortly afterwards. */
  readonly supervisor: number;
  /** Distinguishes successive owners of the name. Only the current claim can bind or release it. */
  readonly claim: number;
}

interface AwaitedChild {
  readonly ref: ActorRef;
  readonly supervisor: number;
}

type NamesKernel = Pick<
  Kernel,
  | 'control'
  | 'current'
  | 'departures'
  | 'host'
  | 'index'
  | 'isUp'
  | 'name'
  | 'nodeName'
  | 'nodes'
  | 'refs'
  | 'remoteChildren'
>;

/** The registry of actor names. For use by hosts and extensions. */
export class Names implements NamePort, KernelListener {
  private readonly kernel: NamesKernel;
  private readonly channel: Channel<NameMessage>;
  private readonly table = new Map<string, Entry>();
  /**
   * Actors that were lost with their node and that a remote supervisor will restart. This does not reserve their names.
   */
  private readonly awaited = new Map<string, AwaitedChild>();
  private readonly quota: NodeQuota;
  /** Invalidated by the node that gives up a name, and again when the table has changed. */
  private readonly cache: NameCache | undefined;
  private claims = 0;
  /** The names that this worker is claiming. A lookup of one must follow the claim to the main node. */
  private readonly claiming = new Set<string>();
  /** The claims of this node's actors. */
  private readonly held = new Map<ActorRef, number>();
  /**
   * Local actors whose names were released ahead of their stop. Children that they were still spawning lose their names
   * too.
   */
  private readonly released = new WeakSet<Cell>();

  constructor(kernel: NamesKernel) {
    this.kernel = kernel;
    this.channel = kernel.control.register(nameMessages(this));
    this.quota = new NodeQuota(kernel, 'names');
    this.cache = kernel.host.nameSlots && new NameCache(kernel.host.nameSlots);
  }

  /**
   * Reserves a name for an actor that is about to start on this node, with a supervisor on node `supervisor`.
   *
   * @returns the claim, for `bind` or `release`
   * @throws (rejects) TROUPE_NAME_TAKEN
   */
  async claim(name: string, supervisor: number): Promise<number> {
    if (this.kernel.index === MAIN_NODE) return await this.claimHere(name, MAIN_NODE, supervisor);
    this.claiming.add(name);
    try {
      return (await this.channel.call(MAIN_NODE, { op: 'name-claim', name, supervisor })) as number;
    } finally {
      this.claiming.delete(name);
    }
  }

  /**
   * Reserves a name, on the main node.
   *
   * Code that has seen an actor stop must be able to reuse its name, but its claim can overtake the release from the
   * actor's node. So if the name appears taken, this first waits for a round trip to the nodes of the owner and its
   * supervisor. Any release that they sent has arrived by then.
   */
  async claimHere(name: string, node: number, supervisor: number): Promise<number> {
    checkName(name);
    const owner = this.table.get(name);
    if (owner !== undefined) {
      const life = this.kernel.nodes.life(node);
      const nodes = new Set([owner.node, owner.supervisor]);
      nodes.delete(MAIN_NODE);
      await Promise.all([...nodes].map((of) => this.caughtUpWith(of)));
      // The claiming node has exited, so it would never release the name.
      if (life !== this.kernel.nodes.life(node)) throw this.kernel.control.nodeDown(node);
    }
    return this.take(name, node, supervisor);
  }

  private take(name: string, node: number, supervisor: number): number {
    const entry = this.table.get(name);
    if (entry !== undefined)
      throw actorError(
        'TROUPE_NAME_TAKEN',
        `The name '${name}' is taken by ${entry.ref ?? 'an actor that is starting'}. Look it up with whereis('${name}'), or choose another name.`,
        { name },
      );
    this.quota.take(node);
    this.cache?.invalidate(name, 1);
    const claim = ++this.claims;
    this.table.set(name, { ref: undefined, node, supervisor, claim });
    return claim;
  }

  /** Resolves when the node's earlier control messages have arrived, or when the node has exited or is unresponsive. */
  private caughtUpWith(node: number): Promise<boolean> {
    return this.kernel.control.isAnswered(node, { op: 'answer-me' }, SYNC_TIMEOUT);
  }

  /** Makes a started local actor findable by its name. */
  bind(name: string, cell: Cell, claim: number): void {
    const { ref } = cell;
    this.held.set(ref, claim);
    if (this.kernel.index === MAIN_NODE) return this.bindHere(name, ref, claim);
    this.kernel.refs.exportId(cell);
    this.channel.send(MAIN_NODE, { op: 'name-bind', name, ref, claim });
  }

  bindHere(name: string, ref: ActorRef, claim: number): void {
    const entry = this.table.get(name);
    // Ignore the request if another actor has claimed the name since.
    if (entry?.node === ref.nodeIndex && entry.claim === claim) entry.ref = ref;
    if (this.awaited.has(name)) this.cache?.invalidate(name);
  }

  /** Releases a claim. */
  release(name: string, claim: number): void {
    this.cache?.invalidate(name);
    if (this.kernel.index === MAIN_NODE) this.releaseFrom(name, MAIN_NODE, claim);
    else if (this.kernel.isUp(MAIN_NODE)) this.channel.send(MAIN_NODE, { op: 'name-release', name, claim });
  }

  /** On the main node: releases a node's claim, unless another actor has claimed the name since. */
  releaseFrom(name: string, node: number, claim: number): void {
    const entry = this.table.get(name);
    if (entry?.node !== node || entry.claim !== claim) return;
    this.drop(name, node);
    // The actor had started, so it has now stopped permanently. Its supervisor reports that only later.
    if (entry.ref !== undefined) this.setAwaitedFrom(name, entry.ref, false, entry.supervisor);
  }

  onActorStopped(cell: Cell): void {
    this.forget(cell);
  }

  /** Releases the name of a local actor, if it has one. */
  private forget({ ref }: Cell): void {
    if (ref.name === undefined) return;
    const claim = this.held.get(ref);
    if (claim === undefined) return;
    this.held.delete(ref);
    this.release(ref.name, claim);
  }

  /**
   * Releases the names of an actor and its descendants before they stop. Used when the supervisor's node has exited:
   * the actor's handler may still be running when the restarted supervisor spawns it again with the same name.
   */
  forgetTree(top: Cell): void {
    const children: Child[] = [top];
    for (let child = children.pop(); child !== undefined; child = children.pop()) {
      if (!(child instanceof Cell)) {
        this.releaseName(child.ref);
        continue;
      }
      this.released.add(child);
      this.forget(child);
      for (const ref of this.kernel.remoteChildren.leaving.of(child)) this.releaseName(ref);
      // Push one at a time, because there may be too many children to spread into a call.
      for (const below of child.cold?.children?.toArray() ?? []) children.push(below);
    }
  }

  /** Called when a local or remote child has started. */
  started(parent: Cell, child: Child): void {
    if (!this.released.has(parent)) return;
    if (child instanceof Cell) this.forgetTree(child);
    else this.releaseName(child.ref);
  }

  /**
   * Releases the names of a remote child and its descendants. The main node is told directly, since the child's node
   * may be busy.
   */
  releaseName(ref: ActorRef): void {
    const { departures, index } = this.kernel;
    const { id, name, nodeIndex: node } = ref;
    if (name !== undefined) this.cache?.invalidate(name);
    if (name !== undefined && index === MAIN_NODE) this.releaseNameFor(name, ref, MAIN_NODE);
    else if (name !== undefined) this.channel.send(MAIN_NODE, { op: 'name-forgo', name, ref });
    if (this.kernel.isUp(node)) departures.control(node, { op: 'child-forgo', id });
  }

  /** On the main node: releases a name at the request of the actor's supervisor. */
  releaseNameFor(name: string, ref: ActorRef, supervisor: number): void {
    this.setAwaitedFrom(name, ref, false, supervisor);
    const entry = this.table.get(name);
    if (entry?.supervisor !== supervisor || entry.node !== ref.nodeIndex) return;
    // The name may not have been bound yet.
    if (entry.ref === undefined || entry.ref === ref) this.drop(name, entry.node);
  }

  private drop(name: string, node: number): void {
    this.cache?.invalidate(name, -1);
    this.table.delete(name);
    this.quota.give(node);
  }

  /** Reports that a remote child was lost with its node and will be restarted (true), or has been removed (false). */
  setAwaited(ref: ActorRef, isAwaited: boolean): void {
    const { name } = ref;
    if (name === undefined) return;
    this.cache?.invalidate(name);
    if (this.kernel.index === MAIN_NODE) this.setAwaitedFrom(name, ref, isAwaited, MAIN_NODE);
    else this.channel.send(MAIN_NODE, { op: 'name-awaited', name, ref, isAwaited });
  }

  setAwaitedFrom(name: string, ref: ActorRef, isAwaited: boolean, supervisor: number): void {
    const known = this.awaited.get(name);
    const isReplaced = known !== undefined && (isAwaited || (known.ref === ref && known.supervisor === supervisor));
    if (isReplaced) {
      this.awaited.delete(name);
      this.quota.give(known.supervisor);
    }
    try {
      if (!isAwaited) return;
      this.quota.take(supervisor);
      this.awaited.set(name, { ref, supervisor });
    } finally {
      // Count both changes together, so that a name which stays never seems absent.
      this.cache?.invalidate(name, Number(this.awaited.has(name)) - Number(known !== undefined));
    }
  }

  /**
   * @param orAwaited whether to also return an actor that is waiting to be restarted. Otherwise the caller might spawn
   * a replacement, which would take the name and prevent the restart.
   * @throws (rejects) TROUPE_OPTION_INVALID
   */
  async find(name: string, orAwaited = true): Promise<ActorRef | undefined> {
    checkName(name);
    if (this.kernel.index === MAIN_NODE) return this.findHere(name, orAwaited);
    const cache = orAwaited ? this.cache : undefined;
    const known = cache?.get(name);
    // A loop that waits for the name to change must let the event loop run.
    if (known !== undefined || (cache?.isAbsent(name) && !this.claiming.has(name)))
      return await this.kernel.current.pace(Promise.resolve(known));
    const lookup = () =>
      this.channel.call(MAIN_NODE, { op: 'name-find', name, orAwaited }) as Promise<ActorRef | undefined>;
    return await (cache?.fill(name, lookup) ?? lookup());
  }

  /** The spawner's lookup can overtake the binding from the actor's node, so an unbound name waits for that node. */
  async findHere(name: string, orAwaited: boolean): Promise<ActorRef | undefined> {
    const entry = this.table.get(name);
    if (entry !== undefined && entry.ref === undefined && entry.node !== MAIN_NODE) await this.caughtUpWith(entry.node);
    return this.table.get(name)?.ref ?? (orAwaited ? this.awaited.get(name)?.ref : undefined);
  }

  /**
   * Releases the names of the node's actors and their remote children, so that the restarted actors can claim them
   * again.
   */
  onNodeDown(node: number): void {
    for (const [name, { ref }] of this.awaited) this.setAwaitedFrom(name, ref, false, node);
    const presumed = new Map<string, AwaitedChild>();
    const lost: string[] = [];
    for (const [name, { ref, node: of, supervisor }] of this.table) {
      if (of !== node && supervisor !== node) continue;
      // Until the supervisors have decided about a restart, the name must not seem absent.
      this.cache?.invalidate(name, 1);
      lost.push(name);
      this.drop(name, of);
      if (ref !== undefined && supervisor !== node && supervisor !== MAIN_NODE && !this.awaited.has(name))
        presumed.set(name, { ref, supervisor });
    }
    if (lost.length === 0) return;
    void this.presume(presumed, node).then(() => {
      for (const name of lost) this.cache?.invalidate(name, -1);
    });
  }

  /**
   * Supervisors on worker nodes learn of a node's exit after the main node does. Until they respond, assume that they
   * will restart their children.
   */
  private async presume(presumed: ReadonlyMap<string, AwaitedChild>, node: number): Promise<void> {
    const supervisors = new Set<number>();
    for (const [name, child] of presumed) {
      this.awaited.set(name, child);
      this.cache?.invalidate(name, 1);
      this.quota.add(child.supervisor);
      supervisors.add(child.supervisor);
    }
    await this.kernel.nodes.whenUp(node).then(
      () => Promise.all([...supervisors].map((of) => this.caughtUpWith(of))),
      () => {},
    );
    for (const [name, child] of presumed)
      if (this.awaited.get(name) === child) this.setAwaitedFrom(name, child.ref, false, child.supervisor);
  }
}
