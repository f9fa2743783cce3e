/** Creates and opens the volumes of members, and writes to them while their disk fills, fails or is taken over. */
import type { Volume } from '@troupe/actors/host';
import { type ErrorCode, type NodeId, type Shape, TroupeError } from '@troupe/protocol';
import { locationOf, type OpenVolume, type VolumeRecords, Volumes, volumeStorage } from '@troupe/service-kit';
import type { LightProcess } from '../light-process.ts';
import { CODES, NAMES, type Site, volumes } from '../site.ts';

type Numbers = Shape<{ Options: object; State: object; Record: number; Durable: number[] }>;

const LOCKED = 'TROUPE_STORAGE_LOCKED';
const FULL = 'TROUPE_STORAGE_FULL';
const FAILED = 'TROUPE_STORAGE_FAILED';
const FINAL = [CODES.foreign, ...CODES.final, 'TROUPE_STORAGE_CORRUPT', 'TROUPE_STORAGE_REVOKED', LOCKED] as const;

const drawOpen = ({ run }: Site, { host }: LightProcess): OpenVolume | undefined =>
  run.oneIn(4, 'custom open') ? host.disk.openVolume : undefined;

/** Some file systems ignore case, so that `B` leads to the store of `b`. */
export async function createVolumes(site: Site): Promise<void> {
  const [{ run }, process] = [site, site.launch()];
  const { disk } = process.host;
  const ignoresCase = run.deal('ignores case', [false, true]);
  const spelled = (path: string): string => (ignoresCase ? path.toLowerCase() : path);
  const foreign = run.pick('foreign code', [CODES.foreign, CODES.foreign, 'TROUPE_STORAGE_OWNER']);
  const openVolume: OpenVolume = (options) => disk.openVolume({ ...options, path: spelled(options.path) });
  const exists = (path: string) => disk.exists(spelled(path));
  const view = Object.create(disk, { openVolume: { value: openVolume }, exists: { value: exists } });
  const onDisk = new Volumes({ ...CODES, foreign }, view);
  /** The group that owns each store. */
  const owners = new Map<string, string>();
  const conflictOf = (self: string, code: string): string => (owners.has(self) ? code : 'TROUPE_OPTION_INVALID');

  const create = async (group: string, names: NodeId[], open: OpenVolume | undefined): Promise<void> => {
    const [taken, fails] = [names.find((self) => owners.has(spelled(self))), run.oneIn(4, 'initialization fails')];
    const locations = names.map((self) => locationOf('/data', group, self));
    const { code } = await process.attempt(() =>
      onDisk.createAll(locations, open, undefined, (volume) => {
        if (fails) throw new Error('failed');
        volume.open('log', { create: true });
      }),
    );
    run.expect('a creation', code, taken ? conflictOf(taken, CODES.exists) : fails ? 'failed' : 'ok');
    // The paths of a custom `open` are never removed.
    if (code === 'ok' || open)
      for (const self of names.slice(0, taken && names.indexOf(taken))) owners.set(self, group);
  };
  const use = async (group: string, self: NodeId, open: OpenVolume | undefined): Promise<void> => {
    const location = locationOf('/data', group, self);
    const unlock = run.oneIn(12, 'in use') && (await site.drive().disk.lock(location.path));
    const fails = !unlock && run.oneIn(5, 'disk fails');
    if (fails) process.fault = { kind: 'failure', method: 'openVolume', skips: 0 };
    const { code } = await process.attempt(() => onDisk.use(location, open, () => {}));
    if (fails) return run.expect('an opening on a failing disk', code, FAILED);
    const ofStore = owners.get(self) === group ? 'ok' : conflictOf(self, foreign);
    run.expect('an opening', code, unlock && !open ? LOCKED : owners.has(spelled(self)) ? ofStore : CODES.missing);
    if (unlock) unlock();
  };

  for (let left = 14; left > 0; left--) {
    const known = [...NAMES, ...[...owners.keys()].map((self) => self.toUpperCase() as NodeId)];
    const [group, names] = [
      run.pick('group', ['g', 'g', 'h']),
      [...new Set(run.several(2, () => run.pick('name', known)))],
    ];
    const open = drawOpen(site, process) && openVolume;
    site.note('use volumes', { group, names, ignoresCase });
    await (run.oneIn(2, 'create') ? create(group, names, open) : use(group, names[0] as NodeId, open));
    run.expect('the stores', await disk.volumesIn('/data'), [...owners.keys()].sort());
  }
  process.exit();
}

/** Writes through the storage of one incarnation of a member after another. */
export async function writeToVolume(site: Site): Promise<void> {
  const member = new StoredMember(site);
  await volumes
    .on(site.drive().disk)
    .createAll([LOCATION], undefined, undefined, (volume) => void volume.open('log', { create: true }));
  for (let left = 6; left > 0; left--) await member.runIncarnation();
}

const LOCATION = locationOf('/data', 'g', NAMES[0]);

class StoredMember {
  readonly #site: Site;
  readonly #acknowledged: number[] = [];
  /** The records that the last append has passed to the volume. */
  #written: number[] = [];
  /** The error that the next use of the records throws. */
  #failure: Error | undefined;

  constructor(site: Site) {
    this.#site = site;
  }

  async runIncarnation(): Promise<void> {
    const [site, { run }] = [this.#site, this.#site];
    const process = site.launch();
    const open = drawOpen(site, process);
    const storage = volumeStorage<Numbers>(volumes.on(process.host.disk), LOCATION, open, (volume) =>
      this.#recordsOf(volume),
    );
    const event = run.deal('load', ['none', 'none', 'none', 'lock', 'openVolume', 'damaged', 'in use']);
    site.note('a member loads', event);
    const unlock = event === 'in use' && (await site.drive().disk.lock(LOCATION.path));
    let isClosed = false;
    process.onDisk = (method) => {
      run.expect('whether a stopped member uses its disk', isClosed, false);
      if (method === event) isClosed = true;
      if (method === event) void Promise.resolve().then(() => storage.close?.());
    };
    this.#failure = event === 'damaged' ? new Error(event) : undefined;
    const { code, value, error } = await process.attempt(() => storage.load());
    const isLocked = unlock !== false && open === undefined;
    run.expect('a load', code, isClosed ? CODES.closed : isLocked ? LOCKED : (this.#failure?.message ?? 'ok'));
    run.expect('whether the store is in use', storage.isInUse?.(error), isLocked);
    if (unlock) unlock();
    if (value !== undefined) {
      run.expect(
        'the acknowledged records',
        value.filter((id) => this.#acknowledged.includes(id)),
        this.#acknowledged,
      );
      await this.#append(process, storage);
      await storage.close?.();
    }
    await site.sleep(1);
    process.exit();
  }

  async #append(process: LightProcess, storage: ReturnType<typeof volumeStorage<Numbers>>): Promise<void> {
    const [{ run }, { disk }] = [this.#site, process.drive];
    let [last, isFinal] = ['ok', false];
    for (let left = 10; left > 0; left--) {
      const isOpen = last === 'ok' || last === FULL;
      const event: string = run.pick('append', isOpen ? ['ok', 'ok', FULL, FULL, FAILED, 'error'] : ['ok']);
      const thrown =
        event === 'error' &&
        run.deal<ErrorCode | undefined>('error', [...FINAL, FAILED, FAILED, 'TROUPE_STOPPED', undefined]);
      // A negative record frees space.
      const id = run.nextId() * run.pick('sign', [1, 1, -1]);
      this.#site.note('a member appends', { id, event, thrown });
      this.#written = [];
      this.#failure = thrown === false ? undefined : thrown ? new TroupeError(thrown, event) : new Error(event);
      if (event === FULL) disk.fill();
      if (event === FAILED) disk.replace(disk.copy(LOCATION.path));
      const { code, error } = await process.attempt(() => storage.append([id]));
      disk.free();
      const isHeldBack = isFinal || thrown !== false || (last === FULL && event !== 'ok' && id > 0);
      if (!isFinal) last = thrown || event;
      isFinal = FINAL.some((each) => each === last);
      run.expect(
        'an append',
        [code, storage.isFinal?.(error), storage.isFull?.(error)],
        [last, isFinal, last === FULL],
      );
      run.expect('the written records', this.#written, isHeldBack ? [] : [id]);
      const stores = process.resources.filter((each) => each.startsWith('store'));
      run.expect('the open volumes', stores.length, Number(last === 'ok' || last === FULL));
      if (code === 'ok') this.#acknowledged.push(id);
    }
  }

  #recordsOf(volume: Volume): VolumeRecords<Numbers> {
    const store = volume.open('log');
    const write = (ids: readonly number[]): undefined => {
      if (this.#failure) throw this.#failure;
      this.#written.push(...ids);
      store.write({ append: { from: store.lastIndex + 1, entries: ids.map((id) => Buffer.from(`${id}`)) } });
    };
    return {
      load: () => {
        if (this.#failure) throw this.#failure;
        return store.entries(1, store.lastIndex + 1).map((entry) => Number(Buffer.from(entry).toString()));
      },
      writeAll: (ids) =>
        this.#site.run.oneIn(3, 'slow write') ? this.#site.sleep(5).then(() => write(ids)) : write(ids),
      makesRoom: (ids) => ids.some((id) => id < 0),
    };
  }
}
