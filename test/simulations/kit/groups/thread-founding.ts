/** Creates or restores a group on threads, with kills at every step, and with wrong options in between. */
import type { NodeId } from '@troupe/protocol';
import { type Drive, drawFault } from '../drive.ts';
import { EPOCH } from '../light-process.ts';
import { CODES, NAMES, type Site, volumes } from '../site.ts';
import { resultOf } from '../stores/directories.ts';
import { GROUP, type Options, Service } from './service.ts';

/** The content of `MEMBER.creating`. */
export interface Marker {
  readonly group: string;
  readonly members: readonly NodeId[];
  readonly origin: string;
}

const INVALID = 'TROUPE_OPTION_INVALID';
export const MISMATCH = 'TROUPE_GROUP_MISMATCH';

export const restoreIn = (origin: string | undefined): string | undefined => origin?.split('@')[1];
export const isSameList = (a: readonly string[], b: readonly string[]): boolean =>
  `${a.toSorted()}` === `${b.toSorted()}`;

export async function readMarker(drive: Drive, self: string): Promise<Marker | undefined> {
  const text = await drive.read(`/data/${self}.creating`);
  return text === undefined ? undefined : JSON.parse(text);
}

/** Only the start that has begun a creation may finish it. */
export function markerConflict(marker: Marker, { restore, members, group = GROUP.group }: Options): string | undefined {
  const begun = restoreIn(marker.origin);
  if (begun !== restore) return begun === undefined ? 'other data' : 'an unfinished restore';
  return marker.group === group && isSameList(marker.members, members) ? undefined : MISMATCH;
}

export async function foundOnThreads(site: Site): Promise<void> {
  const founder = new ThreadFounder(site);
  for (let left = 5; left > 0; left--) await founder.step();
}

class ThreadFounder {
  readonly #site: Site;
  readonly #drive: Drive;
  readonly #intended: Options;
  /** The stores on which a group has served. */
  readonly #served = new Set<string>();
  /** The members whose stores have data from release 0.2. */
  readonly #written = new Set<string>();
  /** The stores of an unfinished restore on which release 0.2 has run. They may be moved aside, but not deleted. */
  readonly #changed = new Set<string>();
  /** The origins of the restores that release 0.2 has begun. */
  readonly #untimed = new Set<string | undefined>();
  /** The options of the start that has created each store. */
  readonly #creators = new Map<string | undefined, Options>();

  constructor(site: Site) {
    const { run } = site;
    const restore = run.deal('restore', [undefined, undefined, 'one']);
    this.#site = site;
    this.#drive = site.drive();
    this.#intended = { members: NAMES.slice(0, run.pick('members', [1, 2, 3, 3])), create: !restore, restore };
  }

  async step(): Promise<void> {
    const [site, { run }, drive, options] = [this.#site, this.#site, this.#drive, this.#drawOptions()];
    const service = new Service(site, options);
    const { process } = service;
    let expected = await this.#predict(options);
    const obstacle =
      expected === 'created' && run.oneIn(this.#creators.size > 0 ? 2 : 8, 'obstacle')
        ? await this.#obstruct(options)
        : undefined;
    expected = obstacle?.code ?? expected;
    const hasFault = expected === 'created' && !run.oneIn(5, 'no fault');
    const { length } = options.members;
    if (hasFault)
      process.fault = drawFault(run, {
        openVolume: length,
        writeFile: length + 1,
        syncDirectory: length + 2,
        remove: 1,
      });
    process.onDisk = (method, path, argument) => {
      run.expect(
        `whether ${path} is deleted after it has served`,
        method === 'remove' && (this.#served.has(path) || this.#changed.has(path)),
        false,
      );
      if (method === 'rename') this.#changed.delete(path);
      if (method === 'openVolume' && 'create' in (argument as object))
        this.#creators.set(path.split('/').at(-1), options);
      // From here on, a failure concerns a member and not the creation.
      if (method === 'readFile' && path.endsWith('/origin')) process.fault &&= { ...process.fault, skips: Infinity };
    };
    const found = await drive.disk.list('/data');
    site.note('a start on threads', { ...options, fault: process.fault, found });
    const outcome = await service.start();
    await obstacle?.remove();
    // These stores are named after the time, which does not advance here.
    for (const name of await drive.disk.list('/data/.replaced')) await drive.put(`/data/.replaced/${name}`, undefined);
    if (hasFault && process.fault === undefined && outcome.code !== 'ok') {
      await this.#varyLeftovers(options.members.toSorted());
      return run.expect('whether the start can be repeated', await this.#canRepeat(options, found), true);
    }
    const isCreated = process.logged(/^(created|restored) a/).length > 0;
    run.expect(
      'a start',
      isCreated && !outcome.error ? 'created' : outcome.error?.data?.['found'] ? 'other members' : resultOf(outcome),
      expected,
    );
    if (outcome.error) return;
    if (service.loaded.size > 0) await this.#expectComplete(service, isCreated);
    await (run.oneIn(2, 'power loss') ? process.kill(true) : service.close());
    if (run.oneIn(2, 'release 0.2')) await this.#leaveAsOldRelease();
  }

  /**
   * A power loss before a start has written its marker can bring back stores that an earlier creation had removed. That
   * creation is then the one to repeat.
   *
   * @param found The content of the directory before the start.
   */
  async #canRepeat(options: Options, found: readonly string[]): Promise<boolean> {
    const succeeds = async (start: Options): Promise<boolean> => /^(created|ok)$/.test(await this.#predict(start));
    if (await succeeds(options)) return true;
    if (await readMarker(this.#drive, options.members.toSorted()[0] as string)) return false;
    for (const name of await this.#drive.disk.list('/data')) {
      const creator = this.#creators.get(name);
      if (creator !== undefined && !found.includes(name) && (await succeeds(creator))) return true;
    }
    return false;
  }

  /** Adds the states of an interrupted creation that this release cannot reach on a simulated disk. */
  async #varyLeftovers(members: readonly NodeId[]): Promise<void> {
    const [{ run }, drive] = [this.#site, this.#drive];
    const marker = await readMarker(drive, members[0] as string);
    if (marker === undefined || this.#served.size + this.#changed.size > 0) return;
    const stores = (await drive.disk.volumesIn('/data')).filter((name) => members.includes(name as NodeId));
    // A real disk removes a store one file at a time.
    if (run.oneIn(5, 'partly removed')) for (const self of stores) await drive.put(`/data/${self}/data.mdb`, undefined);
    else if (restoreIn(marker.origin) !== undefined) await this.#useUnfinishedRestore(marker, stores as NodeId[]);
  }

  /** Release 0.2 runs the stores that have no marker. If it began the restore, a power loss may have brought the marker back. */
  async #useUnfinishedRestore(marker: Marker, stores: readonly NodeId[]): Promise<void> {
    const [{ run }, drive, first] = [this.#site, this.#drive, marker.members.toSorted()[0]];
    const origin = run.oneIn(3, 'begun by release 0.2') ? marker.origin.split('@', 2).join('@') : marker.origin;
    if (origin !== marker.origin) {
      this.#untimed.add(origin);
      await drive.put(`/data/${first}.creating`, JSON.stringify({ ...marker, origin }));
    }
    for (const self of stores) {
      if ((await this.#originOf(self)) !== marker.origin) continue;
      if (origin !== marker.origin) await drive.put(`/data/${self}/origin`, origin);
      const canRun = self === first ? this.#untimed.has(origin) : (await readMarker(drive, self)) === undefined;
      if (!canRun || run.oneIn(4, 'unused')) continue;
      await this.#addData(self, marker.group);
      this.#changed.add(`/data/${self}`);
    }
  }

  /** Release 0.2 keeps no record of the group, so only the data shows that its members have run. */
  async #leaveAsOldRelease(): Promise<void> {
    for (const self of (await this.#drive.disk.volumesIn('/data')) as NodeId[]) {
      const { group = GROUP.group, restore } = this.#creators.get(self) as Options;
      if (restore !== undefined) continue;
      // A start that failed may have left a record too.
      await this.#drive.put(`/data/${self}/group.json`, undefined);
      if (!this.#served.has(`/data/${self}`)) continue;
      await this.#addData(self, group);
      this.#written.add(self);
    }
  }

  async #addData(self: NodeId, cluster: string): Promise<void> {
    await volumes.on(this.#drive.disk).use({ path: `/data/${self}`, cluster, self }, undefined, (volume) => {
      const [[name], bytes] = [volume.stores(), Uint8Array.of(1)];
      const store = volume.open(name ?? 'log', { create: name === undefined });
      const append = { from: store.lastIndex + 1, entries: [bytes] };
      store.write(this.#site.run.pick('data', [{ append }, { chunks: [{ blob: 'snapshot', index: 0, bytes }] }]));
      return volume.sync();
    });
  }

  #drawOptions(): Options {
    const [{ run }, { members }] = [this.#site, this.#intended];
    const plain = { create: false, restore: undefined };
    const fewer = { members: NAMES.slice(1, Math.max(2, members.length)) };
    const mistakes: Partial<Options>[] = [
      plain,
      { ...plain, quorum: 1 },
      { members: members.toReversed() },
      { members: NAMES.slice(0, members.length + 1) },
      fewer,
      { ...fewer, ...plain },
      { members: members.with(-1, NAMES[3]) },
      { group: 'h' },
      { ...plain, group: 'h', quorum: 0 },
      { node: 'mistyped' },
      { restore: 'two' },
      { restore: undefined, create: true },
      { isInMemory: true, restore: undefined, quorum: 0, ...run.pick('node', [{}, { node: 'mistyped' }]) },
      { hasCustomOpen: true, ...run.pick('with a custom open', [{}, plain, { ...plain, join: true }]) },
    ];
    if (this.#served.size > 0 && this.#served.size < members.length && run.oneIn(2, 'all members'))
      return this.#intended;
    // Most operators repeat an interrupted start, with or without `create`.
    if (this.#creators.size > 0 && this.#served.size === 0 && run.oneIn(3, 'repeated'))
      return { ...this.#intended, ...run.pick('repetition', [{}, plain, { ...plain, quorum: 1 }, fewer, fewer]) };
    const isMistaken = this.#creators.size === 0 ? run.oneIn(4, 'mistake') : !run.oneIn(4, 'no mistake');
    return { ...this.#intended, ...(isMistaken && run.deal('mistake', mistakes)) };
  }

  async #predict(options: Options): Promise<string> {
    const { create, restore, join, node } = options;
    if (options.isInMemory) return node ? 'TROUPE_NODE_UNKNOWN' : 'ok';
    if (options.hasCustomOpen) return create || restore || join ? INVALID : 'ok';
    return await this.#predictOnDisk(options);
  }

  async #predictOnDisk(options: Options): Promise<string> {
    const { members, create, restore, node } = options;
    // A power loss can bring back a part of a removed store.
    const present = (await this.#drive.disk.list('/data')).filter((name) =>
      members.includes(name as NodeId),
    ) as NodeId[];
    const stores = await this.#drive.disk.volumesIn('/data');
    const marker = await readMarker(this.#drive, members.toSorted()[0] as string);
    const [mayCreate, conflict] = [create || restore !== undefined, marker && markerConflict(marker, options)];
    const own = members.filter((self) => stores.includes(self));

    if (conflict !== undefined && (mayCreate || conflict !== MISMATCH)) return conflict;
    const records = await Promise.all(own.map((self) => this.#drive.disk.exists(`/data/${self}/group.json`)));
    const hasRun = records.includes(true) || own.some((self) => this.#written.has(self));
    if (mayCreate && !marker && stores.length === 0 && present.length > 0) return CODES.exists;
    const isNew = marker ? !hasRun && !(await this.#haveOtherData(own, marker)) : stores.length === 0;
    if (mayCreate && isNew) return node ? 'TROUPE_NODE_UNKNOWN' : 'created';
    if (restore === undefined && create && own.length === 0) return 'other members';
    if (!hasRun && (await this.#areBeingRestored(present))) return 'an unfinished restore';
    return await this.#predictOpening(options, own, marker !== undefined && present.length < members.length);
  }

  async #predictOpening(
    { members, restore, node, group, quorum }: Options,
    own: NodeId[],
    isUnfinished: boolean,
  ): Promise<string> {
    const [origin, another] = new Set((await Promise.all(own.map((self) => this.#originOf(self)))).filter(Boolean));
    if (another !== undefined) return CODES.foreign;
    if (restore !== undefined && restoreIn(origin) !== restore) return 'other data';
    if (node) return 'TROUPE_NODE_UNKNOWN';
    const codes = members.map((self) =>
      own.includes(self) ? group !== this.#creators.get(self)?.group && CODES.foreign : CODES.missing,
    );
    if (codes.filter((code) => !code).length < (quorum ?? Infinity)) return codes.find(Boolean) || 'ok';
    return codes.includes(CODES.foreign) ? CODES.foreign : (isUnfinished && codes.find(Boolean)) || 'ok';
  }

  /** A start with another list of members may have created these stores after the marker was written. */
  async #haveOtherData(stores: readonly NodeId[], { group: cluster, origin }: Marker): Promise<boolean> {
    for (const self of stores) {
      const restore = restoreIn(origin);
      if (restore !== undefined && restoreIn((await this.#originOf(self)) ?? origin) === restore) continue;
      const isFilled = await volumes
        .on(this.#drive.disk)
        .use({ path: `/data/${self}`, cluster, self }, undefined, (volume) => volume.stores().length > 0)
        .catch(({ code }) => code === CODES.foreign);
      if (isFilled) return true;
    }
    return false;
  }

  /** The marker of a restore may belong to a member that this start does not list. */
  async #areBeingRestored(stores: readonly NodeId[]): Promise<boolean> {
    for (const marker of await Promise.all(NAMES.map((self) => readMarker(this.#drive, self))))
      for (const self of restoreIn(marker?.origin) === undefined ? [] : stores)
        if (marker?.members.includes(self) && [undefined, marker.origin].includes(await this.#originOf(self)))
          return true;
    return false;
  }

  #originOf(self: string): Promise<string | undefined> {
    return this.#drive.read(`/data/${self}/origin`);
  }

  /** Puts something in the way of a creation. */
  async #obstruct({ members }: Options): Promise<{ code: string; remove(): unknown }> {
    const [{ run }, drive] = [this.#site, this.#drive];
    const [first, path] = [members.toSorted()[0] as string, `/data/${run.pick('member', members)}`];
    const marker = await readMarker(drive, first);
    if (marker === undefined) {
      await drive.put(`${path}/notes`, '');
      return { code: CODES.exists, remove: () => drive.put(path, undefined) };
    }
    if (await drive.disk.exists(path)) return { code: 'TROUPE_STORAGE_LOCKED', remove: await drive.disk.lock(path) };
    const write = (content: object) => drive.put(`/data/${first}.creating`, JSON.stringify(content));
    await write({ ...marker, [run.deal('damaged field', Object.keys(marker))]: 2 });
    return { code: 'TROUPE_STORAGE_FAILED', remove: () => write(marker) };
  }

  async #expectComplete({ options, loaded }: Service, isCreated: boolean): Promise<void> {
    const [{ run }, drive] = [this.#site, this.#drive];
    const marker = `/data/${options.members.toSorted()[0]}.creating`;
    run.expect(
      'whether the marker exists or can return',
      [await drive.disk.exists(marker), drive.unsynced.includes(marker)],
      [false, false],
    );
    const origins = new Set(await Promise.all(loaded.keys().map((self) => this.#originOf(self))));
    if (isCreated) run.expect('the origins', [origins.size, origins.has(undefined)], [1, false]);
    for (const [self, content] of loaded) {
      const restore = this.#creators.get(self)?.restore;
      const time = this.#untimed.has(await this.#originOf(self)) ? undefined : EPOCH;
      run.expect(
        'the content of a store',
        content,
        restore ? `${restore}-${time}` : this.#written.has(self) ? 'log' : '',
      );
      this.#served.add(`/data/${self}`);
    }
  }
}
