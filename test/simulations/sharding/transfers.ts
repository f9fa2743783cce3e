/** The operations of the model of nodes that involve peers: shards are lent, borrowed, recalled and handed over. */
import type { Loans, Placement } from '../../../packages/entity/src/routing/catalogue.ts';
import type { Lease, Terms } from '../../../packages/entity/src/routing/protocol.ts';
import { GRACE, Handovers, MOVES_MAX } from '../../../packages/entity/src/sharding/handovers.ts';
import { Lending } from '../../../packages/entity/src/sharding/lending.ts';
import type { LocalShards } from '../../../packages/entity/src/sharding/local-shards.ts';
import type { Peers } from '../../../packages/entity/src/sharding/peers.ts';
import { memoryStore } from '../../../packages/entity/src/store/memory-store.ts';
import type { Bench } from './bench.ts';

/** A shard as its node has been given it. */
export type Held = Terms & { readonly node: number; readonly epoch: number };

const SHARDS = [0, 1, 2, 3, 4];
const TYPES = ['A', 'B'];
const NAMES = ['p', 'q'];

export class Transfers {
  readonly #bench: Bench;
  readonly #local: LocalShards;
  readonly #held: ReadonlyMap<number, Held>;
  readonly #nextEpoch: () => number;
  readonly #handovers: Handovers;
  readonly #peers = NAMES.map((name) => this.#newPeer(name));
  readonly #owners = new Map<number, { readonly process: string; readonly epoch: number }>();
  /** The epochs of the loans that this process must not accept again. No two leases have the same epoch. */
  readonly #used = new Set<number>();
  /** What the peers and the store have been asked. */
  readonly #requests: string[] = [];
  readonly #granted: { readonly shard: number; readonly at: number }[] = [];

  constructor(bench: Bench, local: LocalShards, held: ReadonlyMap<number, Held>, nextEpoch: () => number) {
    this.#bench = bench;
    this.#local = local;
    this.#held = held;
    this.#nextEpoch = nextEpoch;
    const unlessGone = (_ref: unknown, answer: unknown): unknown => answer;
    const peers = {
      process: 'self',
      haveAnswered: false,
      all: this.#peers,
      owners: () => this.#owners,
      unlessGone,
    } as unknown as Peers;
    const store = Object.assign(memoryStore(), {
      claim: async () => {
        this.#requests.push('identify');
        return [];
      },
      onBorrowed: (shards: readonly number[]) => this.#requests.push(`borrow ${shards}`),
    });
    this.#handovers = new Handovers(bench.kernel(), local, peers, new Lending(local, store, peers, 'self'), 0);
  }

  async perform(): Promise<void> {
    const bench = this.#bench;
    const operations = [this.#borrow, this.#borrow, this.#lend, this.#lend, this.#grant, this.#request];
    for (const peer of this.#peers) peer.isInContact = !bench.oneIn(3, 'out of contact');
    for (let count = 0; count < 3; count++)
      await bench.pick('transfer', operations).call(this, bench.someOf('shards', SHARDS));
  }

  verify(): void {
    const [bench, local, { lending, handedOver }] = [this.#bench, this.#local, this.#handovers];
    const returned = this.#offered.filter((lease) => this.#used.has(lease[1]) && !this.#holds(lease));
    bench.expect('the returned loans', lending.returned, returned);
    bench.expect(
      'the shards that peers may still be claiming',
      handedOver.map(({ lease: [shard] }) => shard),
      this.#granted.flatMap(({ shard, at }) => (bench.now < at + GRACE ? [shard] : [])),
    );
    const [shard, type] = [bench.pick('shard', SHARDS), bench.pick('type', TYPES)];
    const held = this.#held.get(shard);
    const lists = ({ leases, types }: { leases: readonly Lease[]; types?: readonly string[] }): boolean =>
      leases.some((lease) => lease[0] === shard && this.#holds(lease)) && (types?.includes(type) ?? true);
    const [isOwned, isBorrowed, to] = [
      this.#owns(shard),
      held?.borrowed?.includes(type) === true,
      held?.lent?.get(type),
    ];
    bench.expect(
      'whether a type is owned, borrowed, lent and served',
      [
        local.served().some(lists),
        local.borrowed().some(lists),
        lending.lent.find(lists)?.to,
        local.serves(type, shard),
      ],
      [isOwned, isBorrowed, to, isBorrowed || (isOwned && to === undefined)],
    );
  }

  #newPeer(process: string) {
    const answer = async <T>(request: string, timeout: number, value: T): Promise<T> => {
      this.#requests.push(`${process} ${request}`);
      if (!peer.isInContact || !(timeout >= GRACE)) throw new Error('There is no answer.');
      return value;
    };
    const ask = {
      changed: async ({ leases }: { leases: Lease[] }) => {
        // The owner keeps its shards until the borrower has answered.
        await undefined;
        await answer(
          `recall ${leases.filter((lease) => this.#holds(lease)).map(([shard]) => shard)}`,
          GRACE,
          undefined,
        );
      },
      release: ({ shards }: { shards: number[] }, { timeout }: { timeout: number }) =>
        answer(`release ${shards}`, timeout, shards.slice(1)),
    };
    const status = { process, catalogue: { id: process }, lent: [] as Lending['lent'], returned: [] as Lease[] };
    const peer = { status, isInContact: true };
    return Object.assign(peer, { ref: { ask } });
  }

  get #offered(): Lease[] {
    return this.#peers.flatMap(({ status }) => status.lent.flatMap(({ to, leases }) => (to === 'self' ? leases : [])));
  }

  #holds([shard, epoch]: Lease): boolean {
    return this.#held.get(shard)?.epoch === epoch;
  }

  #owns(shard: number): boolean {
    return this.#held.has(shard) && this.#held.get(shard)?.borrowed === undefined;
  }

  /** A peer claims shards and lends a type of each. A loan is served once, however early its recall arrives. */
  async #borrow(shards: readonly number[]): Promise<void> {
    const [bench, held, { lending }] = [this.#bench, this.#held, this.#handovers];
    const { status } = this.#peers[0] as { status: { lent: Lending['lent'] } };
    for (const shard of shards) {
      const [epoch, to] = [this.#nextEpoch(), bench.pick('borrower', ['self', 'self', 'q'])];
      this.#owners.set(shard, { process: 'p', epoch });
      status.lent = status.lent.filter(({ leases }) => leases[0]?.[0] !== shard);
      status.lent.push({ to, types: [bench.pick('type', TYPES)], leases: [[shard, epoch]] });
    }
    if (!bench.oneIn(4, 'notices the claim late')) {
      const current = SHARDS.filter((shard) => (held.get(shard)?.epoch ?? 0) >= (this.#owners.get(shard)?.epoch ?? 1));
      await this.#handovers.dropReplaced();
      bench.expect(
        'the shards that no peer has claimed since',
        SHARDS.filter((shard) => held.has(shard)),
        current,
      );
    }
    const [early = [], late = []] = ['early', 'late'].map((time) => bench.someOf(`${time} recall`, this.#offered, 4));
    await lending.giveBack(early);
    for (const [, epoch] of early) this.#used.add(epoch);
    const fresh = this.#offered.filter(
      ([shard, epoch]) => !this.#used.has(epoch) && !held.has(shard) && !this.#local.awaitsWorker,
    );
    const kept = this.#offered.filter(
      (lease) => (fresh.includes(lease) || this.#holds(lease)) && !late.includes(lease),
    );
    const accepting = lending.accept();
    // The store answers, and the nodes have not yet.
    await undefined;
    bench.expect(
      'the new loans that count as returned',
      lending.returned.filter((each) => fresh.includes(each)),
      [],
    );
    await lending.giveBack([...late, ...SHARDS.map((shard): Lease => [shard, 0])]);
    for (const [, epoch] of [...fresh, ...late]) this.#used.add(epoch);
    bench.expect(
      'the acceptance of loans',
      [await accepting, this.#requests.splice(0), this.#offered.filter((lease) => this.#holds(lease))],
      [fresh.length > 0, fresh.length > 0 ? ['identify', `borrow ${fresh.map(([shard]) => shard)}`] : [], kept],
    );
  }

  /** Claims shards with loans. A shard needs another claim if its loans are wrong, or have been returned. */
  async #lend(shards: readonly number[]): Promise<void> {
    const [bench, local] = [this.#bench, this.#local];
    const drawLoans = (): Loans =>
      new Map(bench.someOf('lent', TYPES).map((type) => [type, bench.pick('borrower', NAMES)]));
    await local.releaseAll(shards);
    const leases = shards.map((shard): Lease => [shard, this.#nextEpoch()]);
    await local.assign(leases, undefined, (_shard, lent = drawLoans()) => (lent.size > 0 ? { lent } : {}));
    const [proper, returned] = [drawLoans(), bench.someOf('returned', leases)];
    for (const { status } of this.#peers) status.returned = returned;
    const isOutdated = (shard: number): boolean =>
      returned.some(([each]) => each === shard) || `${[...proper]}` !== `${[...(this.#held.get(shard)?.lent ?? [])]}`;
    const outdated = this.#handovers.lending.outdated({ loansOf: () => proper } as unknown as Placement);
    bench.expect(
      'the outdated shards',
      SHARDS.filter((shard) => outdated.includes(shard)),
      SHARDS.filter((shard) => this.#owns(shard) && isOutdated(shard)),
    );
  }

  /** A peer asks twice for the same shards. Each is granted once, after the recall of its loans. */
  async #grant(shards: readonly number[]): Promise<void> {
    const [bench, held, handovers] = [this.#bench, this.#held, this.#handovers];
    const staying = bench.pick('shard that stays', SHARDS);
    const placement = { ownerOf: (shard: number) => (shard === staying ? 'self' : 'p') } as unknown as Placement;
    const theirs = shards.filter((shard) => this.#owns(shard) && shard !== staying);
    const hasLoans = theirs.some((shard) => held.get(shard)?.lent);
    const released = theirs.filter((shard) => hasLoans || held.get(shard)?.node === held.get(theirs[0] ?? 0)?.node);
    const recalls = this.#peers.flatMap(({ status: { process }, isInContact }) => {
      const lent = theirs.filter((shard) => [...(held.get(shard)?.lent?.values() ?? [])].includes(process));
      return isInContact && lent.length > 0 ? [`${process} recall ${lent}`] : [];
    });
    const grants = await Promise.all([1, 2].map(() => handovers.grant('p', shards, placement)));
    bench.expect('the grants and the recalls', [grants.flat().sort(), this.#requests.splice(0)], [released, recalls]);
    this.#granted.push(...grants.flat().map((shard) => ({ shard, at: bench.now })));
  }

  /** The peers are asked in turn until one releases a shard. A peer that should have none is asked for all. */
  async #request(ofFirst: readonly number[]): Promise<void> {
    const wanted = SHARDS.map((shard) => ({ shard, owner: ofFirst.includes(shard) ? 'p' : 'q' }));
    const mayOwn = this.#bench.oneIn(2, 'may own shards');
    const [requests, released]: [string[], number[]] = [[], []];
    for (const { status, isInContact } of this.#peers) {
      const owned = SHARDS.filter((shard) => wanted[shard]?.owner === status.process);
      const asked = mayOwn ? owned.slice(0, MOVES_MAX.value) : owned;
      if (asked.length === 0 || released.length > 0) continue;
      requests.push(`${status.process} release ${asked}`);
      if (isInContact) released.push(...asked.slice(1));
    }
    const granted = await this.#handovers.request(wanted, { mayOwn: () => mayOwn } as unknown as Placement);
    const early = this.#handovers.wanted({ ownerOf: () => 'self' } as unknown as Placement);
    this.#bench.expect('the wanted shards before all peers have answered', early, []);
    this.#bench.expect('the requests for shards', [this.#requests.splice(0), granted], [requests, released]);
  }
}
