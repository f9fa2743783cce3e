/**
 * Creates or restores a group across processes, which arrive late, are killed, lose their disks or have wrong options.
 * One process runs at a time, until it pauses between two polls, so every step has one right result.
 */
import type { NodeId } from '@troupe/protocol';
import { drawFault } from '../drive.ts';
import { EPOCH, type Outcome } from '../light-process.ts';
import { CODES, NAMES, type Site } from '../site.ts';
import { resultOf } from '../stores/directories.ts';
import { addOtherGroups, GROUP, type Options, OTHER_MACHINE, Service } from './service.ts';
import { isSameList, MISMATCH, markerConflict, readMarker, restoreIn } from './thread-founding.ts';

const TIMEOUT = 60_000;
/** A founder that has waited this long must have logged it. */
const LONG_WAIT = TIMEOUT / 2;

interface Founder {
  readonly self: NodeId;
  readonly service: Service;
  phase: 'empty' | 'ready' | 'running';
  /** The origin in its marker or store. */
  origin: string | undefined;
  waited: number;
  /** Lets the start continue, until it ends or pauses again. */
  resume(): Promise<Outcome<unknown> | undefined>;
}

export async function foundInCluster(site: Site): Promise<void> {
  const founding = new ClusterFounding(site);
  await addOtherGroups(site);
  for (let left = 26; left > 0; left--) await founding.step();
}

class ClusterFounding {
  readonly #site: Site;
  readonly #intended: Options;
  readonly #up = new Map<NodeId, Founder>();

  constructor(site: Site) {
    const { run } = site;
    const storage = run.deal('storage', [
      { create: true },
      { create: true },
      { restore: 'one' },
      { restore: 'one' },
      { isInMemory: true },
    ]);
    this.#site = site;
    this.#intended = { members: NAMES.slice(0, run.pick('members', [2, 3, 3])), ...storage };
  }

  async step(): Promise<void> {
    const [site, { run }] = [this.#site, this.#site];
    const self = run.deal('process', this.#intended.members);
    const founder = this.#up.get(self);
    if (founder === undefined) return await this.#start(self);
    if (run.oneIn(founder.phase === 'running' ? 2 : 10, 'kill')) {
      site.note('a founder is killed', self);
      this.#up.delete(self);
      await founder.service.process.kill(run.oneIn(2, 'power loss'));
      if (run.oneIn(2, 'disk lost')) site.drive(self).wipe();
    } else if (founder.phase !== 'running') {
      founder.waited = Math.max(founder.waited, run.pick('wait', [0, 0, LONG_WAIT, TIMEOUT - 1, TIMEOUT]));
      if (run.oneIn(3, 'former group')) await this.#reportFormerGroup(founder);
      await this.#advance(founder, undefined);
    }
  }

  /** The last reports of a former group with the same name arrive late. */
  async #reportFormerGroup({ self, service }: Founder): Promise<void> {
    const record = { origin: 'former', progress: [], intents: [], running: { base: 0, runs: [] } };
    for (const { process, ref } of this.#site.offers)
      for (const id of process === service.process ? NAMES.filter((each) => each !== self) : [])
        await ref.ask['describe']?.({ ...GROUP, record: { ...record, self: id } });
  }

  #drawOptions(self: NodeId, hasStore: boolean): Options {
    const [{ run }, { members, isInMemory }] = [this.#site, this.#intended];
    const mistakes: Partial<Options>[] = [
      { members: [...members, 'z' as NodeId] },
      { members: members.with(members.indexOf(self) - 1, 'z' as NodeId) },
      { members: members.toReversed() },
      hasStore ? {} : { machine: `of ${self}` },
      ...(isInMemory
        ? []
        : [{ restore: 'two' }, { restore: undefined, create: true }, { restore: undefined, create: false }]),
    ];
    const join =
      members.every((id) => id === self || this.#up.get(id)?.phase === 'running') &&
      !isInMemory &&
      run.oneIn(2, 'join');
    // The operator removes `restore` once the member runs.
    const cleaned = hasStore && run.oneIn(2, 'restore removed') && { restore: undefined };
    return { ...this.#intended, join, ...cleaned, ...(run.oneIn(3, 'mistake') && run.deal('mistake', mistakes)) };
  }

  async #start(self: NodeId): Promise<void> {
    const [{ run }, drive] = [this.#site, this.#site.drive(self)];
    const [marker, hasStore] = [await readMarker(drive, self), await drive.disk.exists(`/data/${self}`)];
    const options = this.#drawOptions(self, hasStore);
    const founder = this.#launch(self, options);
    founder.phase = marker ? 'ready' : hasStore ? 'running' : 'empty';
    founder.origin = await this.#storedOrigin(self);
    // The directory may hold the store of another member, or that of this process under a former name.
    const neighbour =
      run.oneIn(6, 'neighbour') && run.pick('neighbour', ['former', options.members.find((id) => id !== self)]);
    if (neighbour) await drive.disk.openVolume({ path: `/data/${neighbour}`, owner: neighbour, create: true });
    let rejection = marker && markerConflict(marker, options);
    if (founder.phase === 'running' && options.restore && restoreIn(founder.origin) !== options.restore)
      rejection = 'other data';
    if (founder.phase === 'empty' && !options.isInMemory)
      rejection = this.#withoutStore(founder, neighbour === 'former');
    await this.#advance(founder, rejection);
    if (neighbour) await drive.put(`/data/${neighbour}`, undefined);
  }

  #withoutStore(founder: Founder, isRenamed: boolean): string | undefined {
    const { create, restore, join } = founder.service.options;
    if (create || restore) return isRenamed ? CODES.foreign : undefined;
    return join && !isRenamed ? this.#predict(founder) : CODES.missing;
  }

  #launch(self: NodeId, options: Options): Founder {
    const service = new Service(this.#site, options, self);
    let [paused, wake] = [Promise.withResolvers<undefined>(), (): void => {}];
    let starting: Promise<Outcome<unknown>> | undefined;
    const resume = () => {
      paused = Promise.withResolvers();
      wake();
      return Promise.race([(starting ??= service.start()), paused.promise]);
    };
    const founder: Founder = { self, service, phase: 'empty', origin: undefined, waited: 0, resume };
    service.process.wall += this.#site.run.choose('clock', 3);
    service.process.host.now = () => EPOCH + founder.waited;
    service.process.host.sleep = () => {
      paused.resolve(undefined);
      return new Promise((resolve) => (wake = resolve));
    };
    this.#up.set(self, founder);
    return founder;
  }

  async #advance(founder: Founder, known: string | undefined): Promise<void> {
    const [site, { run }, { self, phase }, { process, options }] = [this.#site, this.#site, founder, founder.service];
    const expected = known ?? this.#predict(founder);
    const hasFault = founder.phase !== phase && !options.join && run.oneIn(4, 'fault');
    process.fault = hasFault ? drawFault(run, { syncDirectory: 3, writeFile: 1, remove: 1 }) : undefined;
    site.note('a founder continues', { self, phase, ...options, fault: process.fault });
    const outcome = await founder.resume();
    const isInterrupted = hasFault && process.fault === undefined;
    process.fault = undefined;
    const reasons = [...process.healthChecks].flatMap((check) => check().parts ?? []).map(({ reason }) => reason);
    if (!isInterrupted)
      run.expect('a start', outcome ? resultOf(outcome) : `waits for ${reasons[0]?.split(': ')[1]}`, expected);
    const running = this.#othersOf(founder)
      .filter((each) => each.phase === 'running')
      .map((each) => each.self);
    if (expected === CODES.missing && known === undefined)
      run.expect('the processes in the error', outcome?.error?.data?.['running'], running);
    if (outcome !== undefined && outcome.code !== 'ok') return void this.#up.delete(self);
    const origin = await this.#storedOrigin(self);
    if (outcome === undefined)
      run.expect('whether it has warned', process.logged(/is waiting/).length > 0, founder.waited >= LONG_WAIT);
    if (phase !== 'running' && !options.isInMemory) this.#expectOrigin(founder, phase, origin);
    founder.origin = origin;
    run.expect(
      'the unsynced marker',
      founder.phase !== 'empty' && process.drive.unsynced.includes(`/data/${self}.creating`),
      false,
    );
    await this.#expectStatus(founder);
  }

  /** Also advances the phase. */
  #predict(founder: Founder): string {
    const [{ options }, others] = [founder.service, this.#othersOf(founder)];
    if (founder.phase === 'running') return 'ok';
    if (others.some(({ phase }) => phase === 'running')) {
      if (founder.phase === 'ready' || options.join) return this.#enter(founder, 'running');
      return options.isInMemory ? 'TROUPE_CORE_STORAGE_LOST' : CODES.missing;
    }
    if (others.some(({ service }) => !isSameList(service.options.members, options.members))) return MISMATCH;
    if (others.some(({ service }) => service.options.restore !== options.restore)) return 'TROUPE_RESTORE_MISMATCH';
    const missing = options.members.filter(
      (id) => !this.#up.has(id) || (founder.phase === 'ready' && this.#up.get(id)?.phase === 'empty'),
    );
    if (missing.length > 0)
      return founder.waited >= TIMEOUT ? 'TROUPE_GROUP_INCOMPLETE' : `waits for ${missing.join(', ')}.`;
    return this.#enter(founder, founder.phase === 'empty' ? 'ready' : 'running');
  }

  #enter(founder: Founder, phase: Founder['phase']): string {
    const { machine } = founder.service.options;
    const others = this.#othersOf(founder).map(({ service }) => service.options);
    if (others.length > 0 && others.every((each) => each.machine !== machine)) return OTHER_MACHINE;
    founder.phase = phase;
    return this.#predict(founder);
  }

  /** All members get one origin. That of a restore has the time of the clock that is furthest ahead. */
  #expectOrigin(founder: Founder, before: Founder['phase'], origin: string | undefined): void {
    const [{ run }, { options, process, loaded }, others] = [this.#site, founder.service, this.#othersOf(founder)];
    const timeIn = (text: string | undefined): number => Number(text?.split('@')[2] ?? 0);
    const ownTime = before === 'ready' ? timeIn(founder.origin) : options.restore ? process.wall : 0;
    if (founder.phase === 'ready')
      run.expect('a proposal', [restoreIn(origin), timeIn(origin)], [options.restore, ownTime]);
    if (founder.phase !== 'running') return;
    const proposals = [
      ...others.map((each) => ({ ...each, time: timeIn(each.origin) })),
      { ...founder, time: ownTime },
    ];
    const [first] = proposals.sort((a, b) => b.time - a.time || (a.self < b.self ? -1 : 1));
    const agreed = (others.find(({ phase }) => phase === 'running') ?? first)?.origin;
    if (agreed !== undefined) run.expect('the origin', origin, agreed);
    const content = options.restore ? `${options.restore}-${timeIn(origin) || undefined}` : '';
    run.expect('the content', loaded.get(founder.self), options.join && before === 'empty' ? 'refilled' : content);
  }

  async #expectStatus({ self, phase, service }: Founder): Promise<void> {
    const presences = [...this.#site.offers].filter(({ process, ref }) => process === service.process && !ref.name);
    const status = { role: phase === 'running' ? 'follower' : 'creating' };
    this.#site.run.expect(
      'the status of a process',
      await Promise.all(presences.map(({ ref }) => ref.ask['status']?.())),
      [[{ protocol: GROUP.protocol, name: GROUP.group, member: self, status }]],
    );
  }

  #othersOf(founder: Founder): Founder[] {
    return [...this.#up.values()].filter((each) => each !== founder);
  }

  async #storedOrigin(self: NodeId): Promise<string | undefined> {
    const drive = this.#site.drive(self);
    return (await readMarker(drive, self))?.origin ?? (await drive.read(`/data/${self}/origin`));
  }
}
