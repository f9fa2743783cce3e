/** Changes the ring and plays an unreliable failure detector. */

import type { NodeId } from '@troupe/protocol';
import { activeMembers, type ControlCommand, type Ring } from '../index.ts';
import { proposal } from './node.ts';
import type { Workload } from './random-client.ts';

const MEMBERS_MIN = 3;
const PAUSE_TICKS_MAX = 150;
const POLL_TICKS = 30;

export class Operator {
  readonly #workload: Workload;
  /** A command for one of these nodes may still take effect, so the operator leaves them alone. */
  readonly #inDoubt = new Set<string>();
  /** The member whose data was destroyed last. No other data is destroyed until the ring has replaced it. */
  #victim: { readonly id: NodeId; readonly since: number; readonly isRemoved: boolean } | undefined;

  constructor(workload: Workload) {
    this.#workload = workload;
  }

  run(done: () => void): void {
    const { remote, endsAt } = this.#workload;
    const { world } = remote;
    if (world.now >= endsAt && this.#victim === undefined) return done();
    const pause = this.#victim === undefined ? world.choose('operator pause', PAUSE_TICKS_MAX) : POLL_TICKS;
    world.after(pause, () =>
      remote.control({ kind: 'read', queries: [{ kind: 'ring' }], consistency: 'read-index' }, (result) => {
        if (typeof result === 'string' || result.kind !== 'ring') this.run(done);
        else this.#act(result.ring, () => this.run(done));
      }),
    );
  }

  /** Tells one member after another that the crashed nodes, and sometimes others, are unreachable. Ends with no suspicions. */
  suspect(): void {
    const { remote, endsAt } = this.#workload;
    const { world } = remote;
    const notify = (node: NodeId, members: readonly NodeId[]): unknown =>
      world.request(node, { side: 'left', request: { kind: 'suspect', members } });
    if (world.now >= endsAt) {
      for (const node of world.nodes) notify(node, []);
      return;
    }
    const mistakes = remote.pick('false suspicions', [0, 0, 1, 3]);
    const members = world.nodes.filter((id) => !world.isUp(id));
    for (let i = 0; i < mistakes; i++) members.push(remote.pick('suspect', world.nodes));
    notify(remote.pick('detector', world.nodes), members);
    world.after(POLL_TICKS / 2, () => this.suspect());
  }

  #act(ring: Ring, next: () => void): void {
    const { remote, losesData } = this.#workload;
    const active = activeMembers(ring);
    if (this.#victim !== undefined) {
      const { id, since } = this.#victim;
      if (active.some((member) => member.id === id && member.since === since)) return this.#destroy(next);
      if (ring.next === null) this.#victim = undefined;
      return next();
    }
    const id = remote.pick('member to change', remote.world.nodes);
    const target = ring.next ?? ring.members;
    const member = target.find((candidate) => candidate.id === id);
    const act = losesData ? remote.pick('change', ['leave', 'remove', 'wipe'] as const) : 'leave';
    if (this.#inDoubt.size > 0 && (this.#inDoubt.has(id) || (member !== undefined && act !== 'wipe'))) return next();
    if (member === undefined)
      return this.#propose(id, { kind: 'join', store: ring.layout.store, member: { id } }, next);
    const mayShrink = target.length > MEMBERS_MIN;
    if (act === 'leave') return mayShrink ? this.#propose(id, { kind: 'leave', id }, next) : next();
    this.#victim = { id, since: member.since, isRemoved: act === 'remove' && mayShrink };
    this.#destroy(next);
  }

  #destroy(next: () => void): void {
    if (this.#victim === undefined) return next();
    const { id, since, isRemoved } = this.#victim;
    if (isRemoved) return this.#propose(id, { kind: 'remove', id }, next);
    this.#workload.remote.world.request(id, { side: 'left', request: { kind: 'lose-data', since } });
    next();
  }

  #propose(id: NodeId, command: ControlCommand, next: () => void): void {
    this.#workload.remote.control(proposal(command), (result) => {
      if (result === 'no-reply') this.#inDoubt.add(id);
      next();
    });
  }
}
