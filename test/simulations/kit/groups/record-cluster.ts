/** The processes of a group that keeps records: what each must conclude from the others, and must report and store. */
import type { HeldPeers } from '@troupe/actors/internal';
import type { NodeId } from '@troupe/protocol';
import { CODES, type Site } from '../site.ts';
import {
  areForeign,
  expectStamped,
  lacks,
  lastStamp,
  MemberStore,
  OUTDATED,
  remembered,
  type Stored,
  showsAge,
  witnessesOf,
} from './member-store.ts';
import type { Options, Service } from './service.ts';
import { SETTLE_TICKS } from './thread-records.ts';

export const ADMITTED = 'admitted';
/** A gate stays closed at first, but opens without a report long before this many attempts. */
export const GATE_ATTEMPTS = 100_000;
const HEALTH_TIMEOUT = 100;

export interface Peer {
  readonly self: NodeId;
  readonly service: Service;
  readonly options: Options;
  gate?: HeldPeers['gate'] | undefined;
  /** What it has learned about the store of each process. After a failed start, that depends on timing. */
  readonly met: Map<NodeId, 'compared' | 'foreign' | 'perhaps'>;
  /** Whether it has met a process with its origin, or undefined if that depends on timing. */
  hasMetGroup: boolean | undefined;
  olderCopy?: 'pending' | 'caught up';
  /** The same for a copy that an earlier run has admitted. */
  earlierCopy?: 'pending' | 'caught up';
}

/** What an operation has done, apart from letting the running processes exchange reports. */
export interface Change {
  readonly stamped?: Peer | undefined;
  /** Has begun a new history. */
  readonly renewed?: Peer | undefined;
  /** Has sent reports, and has stopped since. */
  readonly gone?: Peer | undefined;
  readonly verdicts?: ReadonlyMap<Peer, string>;
}

export const copyOf = (peer: Peer): Peer['olderCopy'] => peer.olderCopy ?? peer.earlierCopy;

export class RecordCluster {
  readonly stores: ReadonlyMap<NodeId, MemberStore>;
  readonly up: Map<NodeId, Peer> = new Map();
  readonly faults: number;
  readonly #site: Site;
  readonly #options: Options;
  readonly #stored = new Map<NodeId, Stored>();

  constructor(site: Site, options: Options) {
    this.#site = site;
    this.#options = options;
    this.faults = options.faults ?? 0;
    this.stores = new Map(options.members.map((self) => [self, new MemberStore(site.run, site.drive(self), self)]));
  }

  readonly storeOf = ({ self }: { readonly self: NodeId }): Stored => this.#stored.get(self) as Stored;

  async reread(self: NodeId): Promise<void> {
    this.#stored.set(self, await (this.stores.get(self) as MemberStore).read());
  }

  peersOf({ self }: { readonly self: NodeId }, among: Iterable<Peer> = this.up.values()): Peer[] {
    return [...among].filter((other) => other.self !== self && this.#site.connects(self, other.self));
  }

  /** Returns `ok`, `ADMITTED` or the code with which a store is rejected, once these processes have reported. */
  verdictOf(peer: Peer, others: readonly Peer[], voters = others): string {
    const store = this.storeOf(peer);
    if (!showsAge(store)) return 'ok';
    const foreign = voters.filter((other) => areForeign(store, this.storeOf(other))).length;
    if (foreign > this.faults && foreign > voters.length - foreign + Number(peer.hasMetGroup === true))
      return CODES.foreign;
    if (peer.olderCopy !== undefined || witnessesOf(store, others.map(this.storeOf)).length <= this.faults) return 'ok';
    const pending = others.filter((other) => copyOf(other) === 'pending');
    return pending.length < (this.#options.olderCopies?.max ?? 0) ? ADMITTED : OUTDATED;
  }

  /** Returns the decisions that a process knows after the reports of these. Processes that may lie pass on none. */
  intentsOf(peer: Peer, others: readonly Peer[] = []): Map<NodeId, readonly string[]> {
    const sources = others.filter((other) => this.faults === 0 && !areForeign(this.storeOf(peer), this.storeOf(other)));
    const all = Map.groupBy(
      [peer, ...sources].flatMap((each) => this.storeOf(each).record?.intents ?? []),
      ([id]) => id,
    );
    const latest = [...all].map(([id, entries]) => {
      const revision = Math.max(...entries.map(([, each]) => each.revision));
      return [id, entries.filter(([, each]) => each.revision === revision).map(([, each]) => each.intent)] as const;
    });
    return new Map(latest);
  }

  /** Returns the machines that count for a process, by member. */
  machinesOf(peer: Peer): Map<NodeId, string | undefined> {
    const others = this.peersOf(peer);
    const intents = this.intentsOf(peer, others);
    return new Map(
      others
        .filter(({ self }) => intents.get(self)?.[0] !== 'removed')
        .map(({ self, options }) => [self, options.machine]),
    );
  }

  /** Waits for the reports, and checks every running process. */
  async verify(change: Change = {}): Promise<void> {
    const [{ run }, before, { verdicts = new Map<Peer, string>(), gone }] = [this.#site, new Map(this.#stored), change];
    const active = [...this.up.values(), ...(gone ? [gone] : [])];
    const intents = new Map(active.map((peer) => [peer, this.intentsOf(peer, this.peersOf(peer, active))]));
    // A new history has no position, so the next interval would stamp it again.
    for (const [{ service }, verdict] of verdicts) if (verdict === ADMITTED) service.positions.clear();
    await this.#site.sleep(SETTLE_TICKS);
    await Promise.all(active.map(({ self }) => this.reread(self)));
    for (const peer of this.up.values()) await this.#expectVerdict(peer, verdicts.get(peer) ?? 'ok');
    for (const peer of active) {
      const [old, store] = [before.get(peer.self) as Stored, this.storeOf(peer)];
      if (peer === change.renewed || verdicts.get(peer) === ADMITTED) {
        const witnesses = witnessesOf(store, this.peersOf(peer).map(this.storeOf));
        run.expect(
          'whether a new history is accepted',
          [store.record?.runs.length, witnesses.length <= this.faults],
          [1, true],
        );
      } else if (peer === change.stamped) expectStamped(run, old, store, peer.service.positions.get(peer.self));
      else run.expect(`the stamp of ${peer.self}`, lastStamp(store), lastStamp(old));
    }
    const running = [...this.up.values()];
    for (const peer of running) {
      this.#expectMemory(peer, before.get(peer.self) as Stored, this.peersOf(peer, active), change);
      const [found, expected] = [this.intentsOf(peer), intents.get(peer) ?? new Map()];
      const wrong = [...found.keys(), ...expected.keys()].filter(
        (id) => !expected.get(id)?.includes(found.get(id)?.[0]),
      );
      run.expect(`the wrong intents of ${peer.self}`, wrong, []);
      await this.#expectGate(peer);
    }
    await Promise.all(running.map((peer) => this.#expectHealth(peer)));
  }

  async #expectVerdict(peer: Peer, verdict: string): Promise<void> {
    const [{ run }, { self, service, options }] = [this.#site, peer];
    const [rejection, isRejected] = [service.record.rejectionOf(self), verdict !== 'ok' && verdict !== ADMITTED];
    run.expect(
      `the member ${self}`,
      [service.running, rejection?.code],
      isRejected ? [[], verdict] : [[self], undefined],
    );
    if (verdict === ADMITTED) peer.olderCopy = 'pending';
    if (verdict === ADMITTED && options.olderCopies?.catchesUp)
      run.expect('whether the store remembers that it catches up', this.storeOf(peer).record?.isCatchingUp, true);
    const levels = service.process.logs
      .filter(({ text }) => /older copy|OlderCopy|member stops/.test(text))
      .map(({ level }) => level);
    const ofCopy = options.olderCopies?.catchesUp ? ['warn'] : ['error'];
    run.expect('the log', levels, [...(peer.olderCopy ? ofCopy : []), ...(isRejected ? ['error'] : [])]);
    if (!isRejected) return;
    run.expect(
      'whether the store remembers its rejection',
      this.storeOf(peer).record?.outdatedBy !== undefined,
      verdict === OUTDATED,
    );
    for (const id of peer.gate ? options.members : [])
      run.expect('the gate of a rejected member', await peer.gate?.ask.isOpen({ id, attempts: GATE_ATTEMPTS }), false);
    const { members } = await service.record.complete(
      { isClustered: true, members: [{ id: self, problem: 'down' }] },
      HEALTH_TIMEOUT,
    );
    run.expect('the problem of a rejected member', members[0]?.problem, rejection?.message);
    this.up.delete(self);
    await service.close();
    await this.#site.sleep(SETTLE_TICKS);
  }

  /** A member remembers the last stamp of each store that continues the history that it knows. */
  #expectMemory(peer: Peer, before: Stored, contacts: readonly Peer[], { stamped, gone }: Change): void {
    const store = this.storeOf(peer);
    for (const self of this.#options.members) {
      const [other, theirs] = [contacts.find((each) => each.self === self), this.storeOf({ self })];
      let expected = remembered(before, self);
      if (other !== undefined) {
        this.#meet(peer, other, other === gone);
        if (!this.up.has(self) && other !== stamped) continue;
        if (!areForeign(store, theirs) && !lacks(theirs, expected)) expected = lastStamp(theirs);
      }
      this.#site.run.expect(`the stamp of ${self} at ${peer.self}`, remembered(store, self), expected);
    }
  }

  #meet(peer: Peer, other: Peer, isBrief: boolean): void {
    const [own, theirs] = [this.storeOf(peer), this.storeOf(other)];
    const result = areForeign(own, theirs) ? 'foreign' : 'compared';
    const known = peer.met.get(other.self);
    const isUncertain =
      isBrief || (known === 'perhaps' && result === 'foreign') || (!this.up.has(other.self) && !theirs.origin);
    if (known !== 'compared') peer.met.set(other.self, isUncertain ? 'perhaps' : result);
    if (own.origin === theirs.origin) peer.hasMetGroup ||= isBrief ? undefined : true;
  }

  async #expectGate({ gate, met, self }: Peer): Promise<void> {
    for (const id of this.#options.members) {
      const [state, attempts] = [met.get(id), this.#site.run.pick('attempts', [1, GATE_ATTEMPTS])];
      if (gate === undefined || state === 'perhaps') continue;
      const isOpen = state === 'compared' || (state === undefined && attempts === GATE_ATTEMPTS);
      this.#site.run.expect(`the gate from ${self} to ${id}`, await gate.ask.isOpen({ id, attempts }), isOpen);
    }
  }

  async #expectHealth(peer: Peer): Promise<void> {
    const [{ run, isolated }, { self, service, options }] = [this.#site, peer];
    const ids = options.members.filter(() => !run.oneIn(8, 'not in the view'));
    const view = { isClustered: true, members: ids.map((id) => ({ id, problem: undefined })) };
    // A process keeps the last report of another until a request to it has timed out.
    if (isolated?.isListed) await service.record.complete(view, 20).then(() => this.#site.sleep(20));
    const { members, intended, problem } = await service.record.complete(view, HEALTH_TIMEOUT);
    const machines = [...this.machinesOf(peer).set(self, options.machine)].filter(([id]) => ids.includes(id));
    const older = [peer, ...this.peersOf(peer)].filter((each) => copyOf(each) === 'pending').map((each) => each.self);
    const catchesUp = options.olderCopies?.catchesUp === true;
    const expected = [
      !ids.includes(self) && 'has been removed',
      new Set(machines.map(([, version]) => version)).size > 1 &&
        `: ${machines
          .map((each) => each.join(' runs '))
          .sort()
          .join('; ')}.`,
      older.length > 0 && `${catchesUp ? 'their store' : 'lost writes'}: ${older.sort().join(', ')}.`,
    ].find((each) => each !== false);
    run.expect(`the problem of ${self}`, expected && problem?.includes(expected) ? expected : problem, expected);
    const isCatchingUp = catchesUp && older.includes(self);
    run.expect(
      'the members',
      members,
      view.members.map((each) => (isCatchingUp && each.id === self ? { ...each, isCatchingUp } : each)),
    );
    const replaced = [...this.intentsOf(peer)].flatMap(([id, [intent]]) => (intent === 'expected' ? [id] : []));
    run.expect('the intended members', intended?.toSorted(), replaced.sort());
  }
}
