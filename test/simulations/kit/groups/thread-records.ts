/** Restarts a group on threads whose stores are set back, lost, damaged or taken from another group. */
import type { NodeId } from '@troupe/protocol';
import { drawFault } from '../drive.ts';
import { CODES, NAMES, type Site } from '../site.ts';
import {
  areForeign,
  expectStamped,
  lacks,
  lastStamp,
  MemberStore,
  MISTAKES,
  type Mistake,
  OUTDATED,
  remembered,
  type Stored,
  showsAge,
  witnessesOf,
} from './member-store.ts';
import { type Options, Service } from './service.ts';

export const STAMP_INTERVAL = 5_000;
/** Long enough for a stamp to be written, sent and stored by the others. */
export const SETTLE_TICKS = 150;

export async function keepRecordsOnThreads(site: Site): Promise<void> {
  const group = new ThreadGroup(site);
  await group.create();
  for (let round = 0; round < 6; round++) await group.restart(round > 0);
}

class ThreadGroup {
  readonly #site: Site;
  readonly #options: Options;
  readonly #stores: MemberStore[];

  constructor(site: Site) {
    const members = NAMES.slice(0, site.run.deal('members', [1, 2, 3, 3]));
    const protocol = site.run.deal('protocol', [
      { quorum: 2 },
      { quorum: 1 },
      { join: true },
      { olderCopies: { max: members.length, catchesUp: false } },
      { olderCopies: { max: 1, catchesUp: true }, faults: 1, bootstraps: true },
    ]);
    this.#site = site;
    this.#options = { members, ...protocol };
    this.#stores = members.map((self) => new MemberStore(site.run, site.drive(), self));
  }

  async create(): Promise<void> {
    for (const store of this.#stores) await store.create(this.#options.bootstraps ? undefined : 'origin');
  }

  async restart(mayErr: boolean): Promise<void> {
    const [site, { run }] = [this.#site, this.#site];
    const victims = mayErr ? new Set(run.several(2, () => run.pick('member', this.#stores))) : [];
    for (const store of victims) {
      const mistake = run.deal<Mistake>('mistake', [
        ...MISTAKES,
        'foreign',
        this.#options.bootstraps ? 'bootstrapped' : 'older copy',
      ]);
      site.note(mistake, store.self);
      await store.suffer(mistake);
    }
    const service = await this.#start();
    if (service !== undefined) {
      for (const store of this.#stores) if (service.running.includes(store.self)) store.copy();
      const idle = [...victims].filter(({ self }) => !service.running.includes(self));
      await this.#operate(service);
      for (const store of idle) store.undo();
    } else for (const store of victims) store.undo();
  }

  #read(): Promise<Stored[]> {
    return Promise.all(this.#stores.map((store) => store.read()));
  }

  async #start(): Promise<Service | undefined> {
    const [site, { run }, before] = [this.#site, this.#site, await this.#read()];
    const { members, quorum = Infinity, join, olderCopies } = this.#options;
    const older = before.filter((store) => showsAge(store) && witnessesOf(store, before).length > 0);
    const admitted = older.length <= (olderCopies?.max ?? 0) ? older : [];
    const errors = before.map((store) =>
      older.includes(store) && !admitted.includes(store) ? OUTDATED : store.loadError,
    );
    const lost = members.filter((_, at) => errors[at] !== undefined);
    const isRefilled = join === true && lost.length === 1 && members.length > 1;
    const isMixed = before.some((a) => before.some((b) => areForeign(a, b)));
    const expected = isMixed
      ? CODES.foreign
      : (!isRefilled && members.length - lost.length < quorum && errors.find(Boolean)) || 'ok';
    const service = new Service(site, this.#options);
    service.process.wall += run.nextId() * run.pick('clock', [1, -1]);
    site.note('a start on threads', this.#options);
    if (isMixed) await this.#startUnderOtherName(before);
    run.expect('a start', (await service.start()).code, expected);
    await site.sleep(SETTLE_TICKS);
    if (expected !== 'ok') return undefined;
    run.expect(
      'the running members',
      service.running,
      members.filter((self) => isRefilled || !lost.includes(self)),
    );
    run.expect(
      'the rejections',
      members.map((self) => service.record.rejectionOf(self)?.code),
      errors.map((code) => (isRefilled ? undefined : code)),
    );
    run.expect(
      'the admitted copies',
      service.process
        .logged(/older copy/)
        .map(({ member }) => member)
        .sort(),
      admitted.map(({ self }) => self),
    );
    run.expect('the held peers', service.heldPeers, undefined);
    const isRenewed = (store: Stored): boolean =>
      !showsAge(store) || older.includes(store) || lost.includes(store.self);
    const after = await this.#expectStamps(service, before, service.running, isRenewed);
    const origin = (before.find((each) => each.origin) ?? after[0])?.origin ?? 'any';
    for (const store of after.filter(({ self }) => service.running.includes(self)))
      run.expect('the origin', store.origin, origin);
    for (const store of after.filter(({ joinedAfter }) => joinedAfter === undefined)) {
      const isMissing = before.some((other) => lacks(store, remembered(other, store.self)));
      run.expect('whether a stamp is missing', service.record.lacksStamp(store.self), isMissing);
    }
    return service;
  }

  /** The error for mixed stores names the owner of a store that belongs to a group with another name. */
  async #startUnderOtherName(stores: readonly Stored[]): Promise<void> {
    const group = this.#site.run.pick('group', ['g', 'h']);
    const { error } = await new Service(this.#site, { ...this.#options, group }).start();
    const first = stores.find(({ loadError }) => loadError !== CODES.missing);
    this.#site.run.expect(
      'the owner in the error',
      error?.data?.['got'],
      group === 'g' ? undefined : `g/${first?.self}`,
    );
  }

  async #operate(service: Service): Promise<void> {
    const [site, { run }, { running }] = [this.#site, this.#site, service];
    const hasPeers = running.length > 1;
    let stores = await this.#read();
    for (let left = run.choose('writes', 3); left > 0; left--) {
      const moved = running.filter(() => run.oneIn(2, 'writes'));
      site.note('members write', moved);
      for (const self of moved) service.positions.set(self, run.nextId());
      await site.sleep(STAMP_INTERVAL + SETTLE_TICKS);
      stores = await this.#expectStamps(service, stores, hasPeers ? moved : []);
    }
    const [event, self] = [
      run.deal('event', ['close', 'close', 'kill', 'replace', 'stop one', 'expose']),
      run.pick('member', running),
    ];
    site.note(event, self);
    if (event === 'kill') return await service.process.kill(true);
    if (event === 'replace' && this.#options.join) return await this.#replace(service, self, stores);
    if (event === 'expose' && this.#options.quorum) return await this.#expose(service, self);
    if (event === 'stop one') await service.record.stopped(self);
    const left = running.filter((each) => event !== 'stop one' || each !== self);
    await service.close();
    await this.#expectStamps({ running: left, positions: new Map() }, stores, left.length > 1 ? left : []);
  }

  /** A kill leaves the old store in its place or in `.replaced`. */
  async #replace(service: Service, self: NodeId, before: readonly Stored[]): Promise<void> {
    const [{ run }, { process }, { disk }] = [this.#site, service, this.#site.drive()];
    const kept = async () => (await disk.volumesIn('/data/.replaced')).filter((name) => !name.endsWith('.new')).length;
    const [count, hasFault] = [await kept(), run.oneIn(2, 'fault')];
    process.wall += run.nextId() * 1e6;
    if (hasFault) process.fault = { ...drawFault(run, { rename: 3, syncDirectory: 3 }), kind: 'power loss' };
    service.positions.delete(self);
    const { code } = await process.attempt(() => service.replace?.(self));
    if (hasFault) return;
    run.expect('a replacement', [code, service.loaded.get(self), await kept()], ['ok', 'refilled', count + 1]);
    await this.#expectStamps(service, before, [self], () => true);
    await service.close();
  }

  /** A protocol's own check finds an older copy. The store remembers the first finding, unless it is its own witness. */
  async #expose(service: Service, self: NodeId): Promise<void> {
    const [{ run }, store] = [this.#site, this.#stores[NAMES.indexOf(self)] as MemberStore];
    const witness = run.pick('witness', [self, NAMES[3]]);
    for (const each of [witness, 'z' as NodeId])
      await service.record.markOutdated({ path: store.path, cluster: 'g', self }, [each]);
    const found = [service.record.rejectionOf(self)?.data['witnesses'], (await store.read()).record?.outdatedBy];
    run.expect('the witnesses', found, [[witness], witness === self ? undefined : [witness]]);
    await service.close();
  }

  async #expectStamps(
    { running, positions }: Pick<Service, 'running' | 'positions'>,
    before: readonly Stored[],
    stamped: readonly NodeId[],
    isRenewed = (_store: Stored): boolean => false,
  ): Promise<Stored[]> {
    const [{ run }, after] = [this.#site, await this.#read()];
    const inUse = after.filter(({ self }) => running.includes(self));
    for (const [at, store] of after.entries()) {
      const old = before[at] as Stored;
      if (!inUse.includes(store)) run.expect('a store that is not in use', store, old);
      else if (!stamped.includes(store.self))
        run.expect('the stamp of an idle member', lastStamp(store), lastStamp(old));
      else if (!isRenewed(old)) expectStamped(run, old, store, positions.get(store.self));
    }
    for (const store of inUse) {
      run.expect(`the witnesses against ${store.self}`, witnessesOf(store, after), []);
      // The counts of a store that joined in release 0.2 are lower than those of the store that it replaced.
      for (const other of store.joinedAfter === undefined ? inUse : [])
        run.expect(
          `the stamp of ${store.self} at ${other.self}`,
          remembered(other, store.self),
          other === store ? undefined : lastStamp(store),
        );
    }
    return after;
  }
}
