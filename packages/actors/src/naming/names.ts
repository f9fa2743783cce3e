/**
 * Names of actors, unique in a system. The first node (that of the program which made the system) keeps the table; the others ask it.
 */

import { Cell } from '../cell.ts';
import { actorError } from '../errors.ts';
import type { Milliseconds } from '../host.ts';
import type { Kernel } from '../kernel.ts';
import { NodeQuota } from '../nodes/node-quota.ts';
import { HOME } from '../nodes/wire.ts';
import { optionInvalid } from '../option.ts';
import type { ActorRef } from '../ref.ts';
import type { Child } from '../supervision/family.ts';

/** How long the node of an actor whose name is claimed may take to answer. */
const PATIENCE: Milliseconds = 1_000;

interface Entry {
  /** Undefined while its actor starts. */
  ref: ActorRef | undefined;
  /** The node of its actor. */
  readonly node: number;
  /** The node of its actor's supervisor: when that ends, the actor is stopped, though not at once. */
  readonly supervisor: number;
  /** Of two that have had the name one after the other, on one node, only the later may bind or free it. */
  readonly claim: number;
}

interface AwaitedChild {
  readonly ref: ActorRef;
  readonly supervisor: number;
}

export class Names {
  private readonly kernel: Kernel;
  private readonly table = new Map<string, Entry>();
  /** Actors that have ended with their node, now or earlier, and that their supervisor on another starts again. They hold no name by that. */
  private readonly awaited = new Map<string, AwaitedChild>();
  private readonly quota: NodeQuota;
  private claims = 0;
  /** The claims of this node's actors. */
  private readonly held = new Map<ActorRef, number>();
  /** Actors of this node that are to end: nor do those have a name whose start by one of them was under way. */
  private readonly forgone = new WeakSet<Cell>();

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    this.quota = new NodeQuota(kernel, 'names');
  }

  /**
   * For an actor that is to start here, under a supervisor of that node. @returns the claim, by which it is bound or released
   *
   * @throws (rejects) TROUPE_NAME_TAKEN
   */
  async claim(name: string, supervisor: number): Promise<number> {
    if (this.kernel.index === HOME) return await this.claimHere(name, HOME, supervisor);
    return (await this.kernel.control.call(HOME, { op: 'name-claim', name, supervisor })) as number;
  }

  /**
   * Whoever saw an actor's end may take its name, though the news of it may come here later than that claim:
   * 1. it ends on n1, which tells n2, where it was monitored, and home; 2. n2 claims the name; 3. the claim overtakes the
   * release. So a name that seems taken is looked at again when its node has answered, and its supervisor's, which may have
   * forgone it: what they had said is here by then.
   */
  async claimHere(name: string, node: number, supervisor: number): Promise<number> {
    checkName(name);
    const owner = this.table.get(name);
    if (owner !== undefined) {
      const life = this.kernel.nodes.life(node);
      const nodes = new Set([owner.node, owner.supervisor]);
      nodes.delete(HOME);
      await Promise.all([...nodes].map((of) => this.heardFrom(of)));
      // Nobody would ever give it back.
      if (life !== this.kernel.nodes.life(node)) throw this.kernel.control.nodeDown(node);
    }
    return this.take(name, node, supervisor);
  }

  private take(name: string, node: number, supervisor: number): number {
    const entry = this.table.get(name);
    if (entry !== undefined)
      throw actorError(
        'TROUPE_NAME_TAKEN',
        `Expected a name that is free, got '${name}', which ${entry.ref ?? 'an actor that is starting'} has. Look it up with whereis('${name}'), or choose another.`,
        { name },
      );
    this.quota.take(node);
    const claim = ++this.claims;
    this.table.set(name, { ref: undefined, node, supervisor, claim });
    return claim;
  }

  /** Resolves when all that a node had said has arrived, or the node has ended, or hangs. */
  private heardFrom(node: number): Promise<boolean> {
    return this.kernel.control.isAnswered(node, { op: 'answer-me' }, PATIENCE);
  }

  /** The actor of this node has started: it is found under the name from now on. */
  bind(name: string, cell: Cell, claim: number): void {
    const { ref } = cell;
    this.held.set(ref, claim);
    if (this.kernel.index === HOME) return this.bindHere(name, ref, claim);
    this.kernel.refs.exportId(cell);
    this.kernel.departures.control(HOME, { op: 'name-bind', name, ref, claim });
  }

  bindHere(name: string, ref: ActorRef, claim: number): void {
    const entry = this.table.get(name);
    // Claimed there, where its actor is; whoever took it since has another claim.
    if (entry?.node === ref.nodeIndex && entry.claim === claim) entry.ref = ref;
  }

  /** What was to start under the name did not. */
  release(name: string, claim: number): void {
    if (this.kernel.index === HOME) this.releaseFrom(name, HOME, claim);
    else if (this.kernel.isUp(HOME)) this.kernel.departures.control(HOME, { op: 'name-release', name, claim });
  }

  /** On the home node: frees a name of that node's, unless another has it since. */
  releaseFrom(name: string, node: number, claim: number): void {
    const entry = this.table.get(name);
    if (entry?.node !== node || entry.claim !== claim) return;
    this.drop(name, node);
    // It had started, so it has stopped for good: its supervisor says so only later.
    if (entry.ref !== undefined) this.setAwaitedFrom(name, entry.ref, false, entry.supervisor);
  }

  /** Frees the name of an actor of this node, if it has one. */
  forget({ ref }: Cell): void {
    if (ref.name === undefined) return;
    const claim = this.held.get(ref);
    if (claim === undefined) return;
    this.held.delete(ref);
    this.release(ref.name, claim);
  }

  /**
   * Frees the names of an actor that is to end with all that it started: 1. its supervisor's node ends; 2. its handler
   * runs on; 3. the supervisor is started again, and starts it again, under its name: it must not meet itself.
   */
  forgetTree(top: Cell): void {
    const children: Child[] = [top];
    for (let child = children.pop(); child !== undefined; child = children.pop()) {
      if (!(child instanceof Cell)) {
        this.forgo(child.ref);
        continue;
      }
      this.forgone.add(child);
      this.forget(child);
      for (const ref of this.kernel.remoteChildren.leaving.of(child)) this.forgo(ref);
      // One by one: they may be more than a call takes arguments.
      for (const below of child.more?.children?.toArray() ?? []) children.push(below);
    }
  }

  /** A child has started, here or elsewhere. */
  started(parent: Cell, child: Child): void {
    if (!this.forgone.has(parent)) return;
    if (child instanceof Cell) this.forgetTree(child);
    else this.forgo(child.ref);
  }

  /** The name of a child elsewhere, and those of all that it started: its node may have no time to hear of it just now. */
  forgo(ref: ActorRef): void {
    const { departures, index } = this.kernel;
    const { id, name, nodeIndex: node } = ref;
    if (name !== undefined && index === HOME) this.forgoFrom(name, ref, HOME);
    else if (name !== undefined) departures.control(HOME, { op: 'name-forgo', name, ref });
    if (this.kernel.isUp(node)) departures.control(node, { op: 'child-forgo', id });
  }

  /** Its supervisor gives the name up: whoever starts under it next has it. */
  forgoFrom(name: string, ref: ActorRef, supervisor: number): void {
    this.setAwaitedFrom(name, ref, false, supervisor);
    const entry = this.table.get(name);
    if (entry?.supervisor !== supervisor || entry.node !== ref.nodeIndex) return;
    // It may not have been bound here yet.
    if (entry.ref === undefined || entry.ref === ref) this.drop(name, entry.node);
  }

  private drop(name: string, node: number): void {
    this.table.delete(name);
    this.quota.give(node);
  }

  /** A child of this node's has ended with its own, or is its child no longer. */
  setAwaited(ref: ActorRef, isAwaited: boolean): void {
    const { name } = ref;
    if (name === undefined) return;
    if (this.kernel.index === HOME) this.setAwaitedFrom(name, ref, isAwaited, HOME);
    else this.kernel.departures.control(HOME, { op: 'name-awaited', name, ref, isAwaited });
  }

  setAwaitedFrom(name: string, ref: ActorRef, isAwaited: boolean, supervisor: number): void {
    const known = this.awaited.get(name);
    if (known !== undefined && (isAwaited || (known.ref === ref && known.supervisor === supervisor))) {
      this.awaited.delete(name);
      this.quota.give(known.supervisor);
    }
    if (!isAwaited) return;
    this.quota.take(supervisor);
    this.awaited.set(name, { ref, supervisor });
  }

  /**
   * @param orAwaited also an actor that is to be started again: who finds none starts another, which takes the name, and with it
   * the place of the first
   * @throws (rejects) TROUPE_OPTION_INVALID
   */
  async find(name: string, orAwaited = true): Promise<ActorRef | undefined> {
    checkName(name);
    if (this.kernel.index !== HOME)
      return (await this.kernel.control.call(HOME, { op: 'name-find', name, orAwaited })) as ActorRef | undefined;
    return this.findHere(name, orAwaited);
  }

  /** Whoever started the actor may ask for it before its own node's news of it is here. */
  async findHere(name: string, orAwaited: boolean): Promise<ActorRef | undefined> {
    const entry = this.table.get(name);
    if (entry !== undefined && entry.ref === undefined && entry.node !== HOME) await this.heardFrom(entry.node);
    return this.table.get(name)?.ref ?? (orAwaited ? this.awaited.get(name)?.ref : undefined);
  }

  /** Whoever starts under one of its names next has it: first of all its actor's own restart. */
  onNodeDown(node: number): void {
    for (const [name, { ref }] of this.awaited) this.setAwaitedFrom(name, ref, false, node);
    const presumed = new Map<string, AwaitedChild>();
    for (const [name, { ref, node: of, supervisor }] of this.table) {
      if (of !== node && supervisor !== node) continue;
      this.drop(name, of);
      if (ref !== undefined && supervisor !== node && supervisor !== HOME && !this.awaited.has(name))
        presumed.set(name, { ref, supervisor });
    }
    if (presumed.size > 0) void this.presume(presumed, node);
  }

  /** Supervisors on workers hear of a node's end later than home: until they can have said otherwise, their children are awaited. */
  private async presume(presumed: ReadonlyMap<string, AwaitedChild>, node: number): Promise<void> {
    const supervisors = new Set<number>();
    for (const [name, child] of presumed) {
      this.awaited.set(name, child);
      this.quota.add(child.supervisor);
      supervisors.add(child.supervisor);
    }
    await this.kernel.nodes.whenUp(node).then(
      () => Promise.all([...supervisors].map((of) => this.heardFrom(of))),
      () => {},
    );
    for (const [name, child] of presumed)
      if (this.awaited.get(name) === child) this.setAwaitedFrom(name, child.ref, false, child.supervisor);
  }
}

/** @throws TROUPE_OPTION_INVALID */
export function checkName(name: unknown): void {
  if (typeof name !== 'string' || name === '') throw optionInvalid('a name', 'a non-empty string', name);
}
