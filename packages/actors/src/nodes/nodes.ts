/** One node's view of the status of all nodes, and the placement of new actors. */

import { actorError } from '../errors.ts';
import type { Kernel } from '../kernel.ts';
import type { StopReason } from '../lifecycle/reason.ts';
import type { ControlMessage } from './control-messages.ts';
import { HOME } from './wire.ts';

type State = 'starting' | 'up' | 'restarting' | 'gone';

/** The first index of the nodes of other processes. The nodes of this process have lower ones. */
export const REMOTE_FIRST = 512;

export class Nodes {
  private readonly kernel: Kernel;
  /** The node names, by index. */
  readonly all: readonly string[];
  private readonly states: State[];
  /** How often each node has exited. Code that waits compares this to detect a restart. */
  private readonly ends: number[];
  private readonly waiting: { node: number; resolve: () => void; reject: (error: Error) => void }[] = [];
  private turn = 0;
  /** The system has stopped. */
  isClosed = false;
  /** The reason for each node's last exit. */
  private readonly reasons: (string | undefined)[] = [];

  constructor(kernel: Kernel, names: readonly string[]) {
    this.kernel = kernel;
    this.all = names;
    this.states = names.map((_, index) => (index === kernel.index ? 'up' : 'starting'));
    this.ends = names.map(() => 0);
  }

  get count(): number {
    return this.all.length;
  }

  /** Whether the index belongs to a node of another process. */
  isRemote(index: number): boolean {
    return index >= REMOTE_FIRST;
  }

  nameOf(index: number): string {
    return this.all[index] ?? `node-${index}`;
  }

  isUp(index: number): boolean {
    return this.states[index] === 'up';
  }

  /** Whether the node is permanently down. */
  isGone(index: number): boolean {
    return this.states[index] === 'gone';
  }

  /** Returns the nodes that are permanently down, with the reasons, for node incarnations that start later. */
  gone(): { readonly node: number; readonly reason: string }[] {
    return this.reasons.flatMap((reason, node) =>
      reason !== undefined && this.isGone(node) ? [{ node, reason }] : [],
    );
  }

  /** Returns the reason for the node's last exit, if any. */
  reason(index: number): string | undefined {
    return this.reasons[index];
  }

  /** Returns the stop reason of the actors on a node that has exited. */
  endOf(index: number): StopReason {
    return { kind: 'killed', error: this.kernel.control.nodeDown(index) };
  }

  /** Returns a number that changes whenever the node exits. */
  life(index: number): number {
    return this.ends[index] ?? 0;
  }

  mayComeUp(index: number): boolean {
    return this.states[index] === 'starting' || this.states[index] === 'restarting';
  }

  othersUp(): number[] {
    const up: number[] = [];
    for (let index = 0; index < this.states.length; index++)
      if (index !== this.kernel.index && this.isUp(index)) up.push(index);
    return up;
  }

  whenUp(index: number): Promise<void> {
    if (this.isUp(index)) return Promise.resolve();
    if (!this.mayComeUp(index)) return Promise.reject(this.kernel.control.nodeDown(index));
    return new Promise((resolve, reject) => this.waiting.push({ node: index, resolve, reject }));
  }

  /**
   * Sends a request, retrying across restarts of the node. Resolves without a reply if the node is permanently down,
   * since the actor to be stopped is then gone anyway.
   */
  async insist(index: number, message: ControlMessage): Promise<void> {
    for (;;) {
      if (!this.isUp(index) && !this.mayComeUp(index)) return;
      const life = this.life(index);
      try {
        await this.whenUp(index);
        await this.kernel.control.call(index, message);
        return;
      } catch (error) {
        if (this.isClosed || life === this.life(index)) throw error;
      }
    }
  }

  /** Marks all other nodes as gone and rejects pending waits. Called when the system stops. */
  close(): void {
    this.isClosed = true;
    for (let index = 0; index < this.states.length; index++)
      if (index !== this.kernel.index) this.states[index] = 'gone';
    for (const { reject } of this.waiting.splice(0)) reject(systemStopped());
  }

  up(index: number): void {
    this.states[index] = 'up';
    this.settle(index, (waiter) => waiter.resolve());
  }

  down(index: number, reason: string, isFinal: boolean): void {
    this.states[index] = isFinal ? 'gone' : 'restarting';
    this.reasons[index] = reason;
    (this.ends[index] as number)++;
    if (isFinal) this.settle(index, (waiter) => waiter.reject(this.kernel.control.nodeDown(index)));
  }

  /** Returns the index of the named node, or chooses one if there is no name. @throws TROUPE_NODE_UNKNOWN */
  place(name: string | undefined): number {
    if (name !== undefined) {
      const index = this.all.indexOf(name);
      if (index < 0)
        throw actorError('TROUPE_NODE_UNKNOWN', `There is no node '${name}'. The nodes are [${this.all.join(', ')}].`, {
          node: name,
          nodes: [...this.all],
        });
      return index;
    }
    // A worker node spawns locally. The main node spreads actors over the workers.
    if (this.kernel.index !== HOME) return this.kernel.index;
    for (let tries = 1; tries < this.all.length; tries++) {
      this.turn = (this.turn % (this.all.length - 1)) + 1;
      if (this.states[this.turn] !== 'gone') return this.turn;
    }
    return HOME;
  }

  private settle(index: number, settle: (waiter: (typeof this.waiting)[number]) => void): void {
    for (let at = this.waiting.length - 1; at >= 0; at--) {
      const waiter = this.waiting[at];
      if (waiter?.node !== index) continue;
      this.waiting.splice(at, 1);
      settle(waiter);
    }
  }
}

export function systemStopped(): Error {
  return actorError('TROUPE_STOPPED', 'The system has stopped.');
}
