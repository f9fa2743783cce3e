/** Applies one change to the fleet under load, and checks which shards move, where to, and how soon. */
import { expectAmong, expectBetween, PROMPT, sleepUntil } from './checks.ts';
import { TYPES, type Type } from './definitions.ts';
import { type Fleet, HANDOFF_TIMEOUT, type Member, refOf, type Target } from './fleet.ts';
import { type Layout, SHARDS, shardOf } from './layout.ts';
import type { Claim } from './store.ts';

/** A change has ended when no shard has been claimed for this long, in ticks. */
const QUIET = 2 * HANDOFF_TIMEOUT + 150;

/** The manual gives no time for a planned move. One that waits this many ticks for its next claim has stalled. */
const STALLED = 6 * PROMPT;

/** The warnings and errors that only a fault causes. */
const FAULT_LOGS = /cannot claim|cannot host|cannot reach its store|has taken|storeId|lost a commit|could not/;

export interface Plan {
  /** The codes with which the calls of the affected entities may fail. A planned change has none. */
  readonly errors?: readonly string[];
  /** The processes whose shards may be claimed again although they stay, and whose own calls are affected. */
  readonly victims?: readonly Member[];
  /** The processes that take no calls during the change, although they do afterwards. */
  readonly joining?: readonly Member[];
  /** The process that gets SIGTERM. */
  readonly stopping?: Member;
  readonly removesWorker?: boolean;
  /** Whether the change ends an outage, which may still be logged. */
  readonly endsFault?: boolean;
  /** The longest wait for the next claim. After a fault, it begins when the action has ended. */
  readonly delay?: number;
  /** Whether processes can disagree for a moment, so that a shard can move more than once. */
  readonly isRacy?: boolean;
}

/** Starts work before a change, and returns the function that checks it afterwards. */
export type Load = (change: Change) => Promise<() => Promise<void>>;

export class Change {
  readonly fleet: Fleet;
  readonly plan: Plan;
  readonly isPlanned: boolean;
  /** The processes that take calls throughout, and the types that have a host throughout. */
  readonly callers: readonly Member[];
  readonly types: readonly Type[];
  /** The shards that need a new claim. */
  readonly due: readonly number[];
  /** The shards that a victim owns or borrows from. */
  readonly exposed: readonly number[];
  /** Whether types are lent before or after the change. */
  readonly hasLoans: boolean;
  /** The time for which running work may keep a shard from moving. */
  holdsFor = 0;
  /** The time for which running work may keep a process from stopping. */
  worksFor = 0;
  startedAt: number;
  actedAt = Number.POSITIVE_INFINITY;
  isOver = false;
  readonly #layout: Layout;

  /** The fleet's members must already be as they will be after the change. */
  constructor(fleet: Fleet, plan: Plan) {
    const { victims = [], joining = [] } = plan;
    this.fleet = fleet;
    this.plan = plan;
    this.isPlanned = plan.errors === undefined;
    this.#layout = fleet.layout;
    this.callers = fleet.present.filter((member) => !joining.includes(member));
    const staying = fleet.hosts.filter((host) => !joining.includes(host));
    this.types = TYPES.filter((type) => staying.some(({ types }) => types.includes(type)));
    for (const [shard, current] of fleet.assignments.entries()) {
      const owner = fleet.hosts.find(({ name }) => name === current.owner);
      if (owner) fleet.assignments[shard] = this.#layout.extend(shard, current, owner.types);
    }
    this.due = SHARDS.filter((shard) => !this.#layout.keeps(shard, fleet.assignments[shard]));
    this.exposed = fleet.assignments.flatMap(({ owner, loans }, shard) =>
      victims.some(({ name }) => name === owner || loans.values().some((to) => to === name)) ? [shard] : [],
    );
    this.hasLoans = fleet.hasLoans || this.due.some((shard) => this.#layout.claim(shard, undefined).loans.size > 0);
    this.startedAt = fleet.run.world.now;
    if (plan.stopping || fleet.present.length < fleet.all.length)
      this.holdsFor = this.worksFor = Math.max(0, fleet.expectsStepsUntil - this.startedAt);
  }

  get claims(): readonly Claim[] {
    return this.fleet.store.claims;
  }

  /** Returns a new entity, which the change is likely to affect. */
  newTarget(shards: readonly number[] = [...this.due, ...this.exposed]): Target {
    const type = this.fleet.run.pick('type', this.types);
    return { type, key: this.fleet.newKey(type, shards) };
  }

  claimedAt({ type, key }: Target): number | undefined {
    const shard = shardOf(type, key);
    return this.claims.findLast((claim) => claim.shard === shard)?.at;
  }

  /** Returns the time from which an entity must work again, or undefined if the change must not disturb it. */
  recoveredAt(target: Target, caller?: Member): number | undefined {
    const isVictim = this.plan.victims?.some((victim) => victim === caller);
    if (!this.isPlanned && (isVictim || this.exposed.includes(shardOf(target.type, target.key))))
      return Math.max(this.actedAt + (this.due.length === 0 ? (this.plan.delay ?? 0) : 0), this.claims.at(-1)?.at ?? 0);
    return this.claimedAt(target);
  }

  async apply(loads: readonly Load[], action: () => unknown): Promise<void> {
    const { run, store, reports, logs } = this.fleet;
    run.expect('the claims between two changes', store.claims.splice(0), []);
    logs.length = 0;
    const checks = [];
    for (const load of this.types.length === 0 ? [] : loads) checks.push(await load(this));
    this.startedAt = run.world.now;
    await action();
    this.actedAt = run.world.now;
    await this.#settle();
    this.isOver = true;
    await Promise.all(checks.map((check) => check()));
    const stopTicks = this.plan.stopping
      ? this.actedAt - Math.max(this.startedAt + this.worksFor, this.claims.at(-1)?.at ?? 0)
      : 0;
    expectBetween(run, 'the rest of a stop, after its work and its handover', stopTicks, -Infinity, 3 * PROMPT);
    this.#checkClaims();
    await this.#checkActive();
    if (this.isPlanned) {
      run.expect(
        'the faults that a planned change logs',
        logs.filter((text) => !this.plan.endsFault && FAULT_LOGS.test(text)),
        [],
      );
      run.expect('the entities that were active twice', reports.overlaps, []);
      const reasons = ['idle', this.types.length === 0 ? 'stopped' : 'moved'];
      for (const reason of reports.reasons) expectAmong(run, 'the reason of a passivation', reason, reasons);
    } else reports.active.clear();
    reports.overlaps.length = store.claims.length = 0;
    reports.reasons.clear();
    await Promise.all(this.fleet.present.map((member) => this.#checkMember(member)));
    if (this.fleet.hasLoans) run.reached.add('a type is lent');
    run.world.completed();
  }

  async #settle(): Promise<void> {
    const { run, store, assignments } = this.fleet;
    const delay = (this.plan.delay ?? STALLED) + this.holdsFor;
    const isSettled = (): boolean => {
      const claimed = new Set(this.claims.map(({ shard }) => shard));
      const isPlaced = (shard: number) => this.#layout.claim(shard, store.owners[shard]).owner === store.owners[shard];
      return this.due.every((shard) => claimed.has(shard)) && claimed.values().every(isPlaced);
    };
    const lastAt = (): number => Math.max(this.actedAt, this.claims.at(-1)?.at ?? 0);
    if (this.due.length === 0) await sleepUntil(run, this.actedAt + delay);
    do await sleepUntil(run, Math.max(lastAt() + QUIET, run.world.now + PROMPT / 2));
    while (run.world.now < lastAt() + QUIET || (!isSettled() && run.world.now < lastAt() + delay));
    run.expect(`whether the shards keep moving to their hosts, within ${delay} ticks`, isSettled(), true);
    let last = this.isPlanned && this.plan.joining === undefined ? this.startedAt : this.actedAt;
    for (const { at } of assignments.length === 0 ? [] : this.claims) {
      expectBetween(run, 'the wait for the next claim', at - last, -Infinity, delay);
      last = Math.max(last, at);
    }
  }

  #checkClaims(): void {
    const { run, store, assignments } = this.fleet;
    for (const [shard, claims] of Map.groupBy(this.claims, ({ shard }) => shard)) {
      const before = assignments[shard];
      // A shard that a fault leaves without an owner goes to the newest version.
      const mayStray = this.plan.isRacy || (!this.isPlanned && this.exposed.includes(shard));
      const after = this.#layout.claim(shard, mayStray ? store.owners[shard] : before?.owner);
      assignments[shard] = after;
      const claimants = claims.map(({ process }) => process);
      run.expect(`the owner of shard ${shard}`, claimants.at(-1), after.owner);
      if (this.plan.isRacy) continue;
      // An owner may change its loans before it learns that the shard should move.
      const isRepeatable =
        this.exposed.includes(shard) ||
        this.#layout.best.values().some((best) => best.length < this.fleet.hosts.length) ||
        before?.loans.size;
      if (!this.due.includes(shard) && !this.exposed.includes(shard))
        run.expect(`the claimants of shard ${shard}, which should stay`, claimants, []);
      else if (!isRepeatable) run.expect(`the claimants of shard ${shard}`, claimants, [after.owner]);
      for (const each of claimants)
        expectAmong(run, `a claimant of shard ${shard}`, each, [before?.owner, after.owner]);
    }
  }

  /** A former owner keeps no entity in memory. The entities of a worker that has exited report no passivation. */
  async #checkActive(): Promise<void> {
    const { fleet } = this;
    const { run, reports } = fleet;
    const misplaced = (): [string, string][] =>
      [...reports.active].filter(([id, node]) => {
        const [type, key] = id.split('/') as [Type, string];
        return fleet.hosts.some(({ name }) => node === `${name}/main` && name !== fleet.serverOf({ type, key }));
      });
    // A failed owner cannot recall its loans, so its borrowers must notice the new claim themselves.
    const end = run.world.now + (this.hasLoans && !this.isPlanned ? STALLED : 0);
    while (misplaced().length > 0 && run.world.now < end) await run.world.sleep(PROMPT / 2);
    run.expect('the entities in the memory of a former host', misplaced(), []);
  }

  async #checkMember(member: Member): Promise<void> {
    const { fleet } = this;
    const { run, assignments } = fleet;
    const owned = assignments.filter(({ owner }) => owner === member.name).length;
    await fleet.call(member, async ({ system, service }) => {
      const status = (await service.entities.status()) as ReadonlyMap<string, { readonly shards: number }>;
      run.expect(`the nodes of '${member.name}'`, new Set(status.keys()), new Set(['main', ...member.workers]));
      const serving = member.workers.size === 0 ? ['main'] : [...member.workers];
      const counts = serving.map((node) => status.get(node)?.shards ?? 0);
      const total = counts.reduce((a, b) => a + b);
      run.expect(`the shards of '${member.name}'`, total, owned);
      if (owned === SHARDS.length)
        expectBetween(run, 'the imbalance of the workers', Math.max(...counts) - Math.min(...counts), 0, 1);
      const type = run.pick('type', [...this.#layout.best.keys()]);
      const target = { type, key: fleet.newKey(type, this.due) };
      const { process } = await refOf(system, target).ask.where(undefined, { timeout: PROMPT });
      run.expect(`the process of ${type} ${target.key}`, process, fleet.serverOf(target));
    });
    run.expect('the open links to the store', fleet.store.links.get(member.name), 1);
  }
}
