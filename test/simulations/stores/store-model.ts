/** Creates, reopens, takes over, reads, copies and merges entity stores of every kind, and predicts each rejection. */
import type { System } from '@troupe/actors';
import { type OpenEntityStore, openEntityStore, type ServiceKind } from '@troupe/entity';
import { backUpReader, DEFAULT_NAMES, identifyBeforeClaim, NAMESPACES, openReader } from '@troupe/entity/internal';
import { BackupRun, clientHost, type Lifetime, writeBackup } from '@troupe/service-kit';
import { createSystem } from '@troupe/threads';
import { type Application, codeOf, type Model, type Run } from '../model/run.ts';
import { redrawThresholds } from '../thresholds.ts';
import { type Backend, type Copy, type Site, UNAVAILABLE } from './backends.ts';
import { ReferenceStore } from './reference-store.ts';
import { StoreCalls, verifyReader } from './store-calls.ts';

const KINDS: readonly ServiceKind[] = [...NAMESPACES, 'durable'];
const MISSING = 'TROUPE_STORAGE_MISSING';
const MISMATCH = 'TROUPE_RESTORE_MISMATCH';
/** The time in which an idle store deletes the items of erased entities. */
const SWEEP_TICKS = 2_000;

const restoreOf = (copies: readonly Copy[]): object => ({
  restore:
    copies.length === 1
      ? copies[0]?.source
      : copies.map(({ source }) => (typeof source === 'string' ? { file: source } : source)),
});

export class StoreModel implements Model {
  readonly steps: number;
  readonly processes: readonly string[] = ['a'];
  readonly #run: Run;
  readonly #backends: readonly Backend[];
  readonly #sites = new Set<Site>();
  readonly #backups: Copy[] = [];
  readonly #warnings: string[] = [];
  readonly #operations: Readonly<Record<string, (site: Site) => Promise<void>>> = {
    create: () => this.#create(),
    reopen: (site) => this.#reopen(site),
    'take over': (site) => this.#takeOver(site),
    read: (site) => this.#read(site),
    'restore a backup': () => this.#restore([this.#run.pick('backup', this.#backups.slice(-3))]),
    move: (site) => this.#restore([this.#copyOf(site)]),
    merge: () => this.#merge(),
    'open by mistake': (site) => this.#mistake(site),
  };
  #system!: System;
  #isLeftOpen = false;

  constructor(run: Run, backends: readonly Backend[], steps: number) {
    this.#run = run;
    this.#backends = backends;
    this.steps = steps;
  }

  expectsLog(text: string): boolean {
    if (/starts empty|Taking over|another name/.test(text)) return this.#warnings.push(text) > 0;
    return /denied a statement|cannot use collections|connection|no store of main at .absent/.test(text);
  }

  async start(): Promise<Application> {
    redrawThresholds(this.#run, /^entity/);
    return { system: (this.#system = await createSystem({ nodes: 'inline' })) };
  }

  async step(): Promise<void> {
    const run = this.#run;
    redrawThresholds(run, /^entity/);
    if (this.#sites.size < KINDS.length) await run.call('create', () => this.#create());
    else {
      const [label, operation] = run.deal('operation', Object.entries(this.#operations));
      await run.call(label, () => operation(run.pick('store', [...this.#sites].slice(-5))));
    }
    if (!this.#isLeftOpen) return;
    this.#isLeftOpen = false;
    // A connection that is still closing would never report its end.
    for (const backend of new Set(this.#backends)) await backend.verifyClosed?.();
    run.note('power loss');
    run.world.kill('a', { powerLoss: true });
    await run.resume();
  }

  /** Takes the stores away, oldest first. A store must still open when its sources are gone. */
  async finish(): Promise<void> {
    for (const site of this.#sites)
      await this.#run.call('remove', async () => {
        const { backend, path } = site;
        if (site.origins.some(({ source }) => typeof source !== 'string') && site.kind === site.creator)
          await (await this.#open(site, restoreOf(site.origins))).close();
        if (backend.raiseFormat && this.#run.deal(`later format of ${backend.name}`, [true, false])) {
          await backend.raiseFormat(site);
          const attempts = [
            () => this.#open(site),
            () => openReader(backend.source?.(path) as never),
            () => this.#open(site),
          ];
          for (const attempt of attempts)
            await this.#rejects('a later format', attempt(), 'TROUPE_ENTITY_STORE_VERSION');
        }
        await backend.remove?.(site);
        if (backend.name === 'postgres')
          await this.#rejects(
            'a take-over of an absent store',
            this.#open({ ...site, kind: 'durable', path: 'absent' }, { takeOver: true }),
            MISSING,
          );
        await backend.verifyClosed?.();
      });
  }

  #newSite(kind: ServiceKind, origins: readonly Copy[], backends: readonly Backend[]): Site {
    const run = this.#run;
    const backend = run.deal(`backend for ${origins.length} sources`, backends);
    const usual = `troupe_${DEFAULT_NAMES[kind]}`;
    const isUsual = origins.length === 0 && !this.#sites.values().some(({ path }) => path === usual);
    return {
      ...{ backend, kind, creator: kind, origins, identity: undefined, uses: 0 },
      path: isUsual ? usual : `store_${run.nextId()}`,
      reference: new ReferenceStore(origins.map(({ reference }) => reference)),
      writesItems: run.deal(`items in ${backend.name}`, [true, true, true, false]),
      checksVersions: backend.name === 'memory' || backend.name === 'postgres',
    };
  }

  get #durableBackends(): Backend[] {
    return this.#backends.filter(({ name }) => name !== 'memory');
  }

  /** Opens a store as a service does. */
  async #open(
    { backend, path, kind }: Site,
    more: object = {},
    name: string = DEFAULT_NAMES[kind],
  ): Promise<OpenEntityStore> {
    this.#warnings.length = 0;
    const store = await openEntityStore(this.#system, backend.option(path, more), name, kind);
    identifyBeforeClaim(clientHost(this.#system), store, kind, name);
    try {
      // The first claims identify the store, and must agree.
      const ids = await Promise.all([0, 1].map(() => store.claim([]).then(() => store.identity?.id)));
      this.#run.expect('the id of a store', ids[1], ids[0]);
      return store;
    } catch (error) {
      await store.close();
      throw error;
    }
  }

  async #rejects(subject: string, attempt: Promise<unknown>, code: string): Promise<void> {
    this.#run.expect(subject, await attempt.then(() => 'accepted', codeOf), code);
  }

  /** Returns the PostgreSQL stores of separate services for a `durable` one, and the reverse. */
  #storesBeside({ backend, kind }: Site): string[] {
    const isOther = (each: Site): boolean =>
      each.backend.name === 'postgres' && (each.kind === 'durable') !== (kind === 'durable');
    return backend.name === 'postgres' ? [...this.#sites].filter(isOther).map(({ path }) => path) : [];
  }

  #verifyWarnings(tables: readonly string[]): void {
    this.#run.expect(
      'the tables in warnings',
      this.#warnings.map((text) => text.match(/(?<= )(troupe|store)_\w+/g)?.toSorted()),
      tables.length > 0 ? [tables.toSorted()] : [],
    );
  }

  async #create(): Promise<void> {
    const site = this.#newSite(this.#run.deal('kind', KINDS), [], this.#backends);
    const hidesData = site.path.startsWith('troupe_') && this.#storesBeside(site).length > 0;
    if (hidesData) await this.#rejects('an empty start beside other tables', this.#open(site), MISSING);
    const store = await this.#open(site, hidesData ? { create: true } : {});
    this.#verifyWarnings([]);
    this.#run.expect('whether a new store has an id', Boolean(store.identity?.id), true);
    await this.#use(site, store);
  }

  async #reopen(site: Site): Promise<void> {
    const run = this.#run;
    const { origins, kind, creator } = site;
    const isOutdated = origins.some(({ source, site, uses }) => typeof source !== 'string' && site.uses > uses);
    const keepsOption = origins.length > 0 && kind === creator;
    if (keepsOption && isOutdated)
      await this.#rejects('an outdated copy', this.#open(site, restoreOf(origins)), MISMATCH);
    const isRenamed = !keepsOption && site.backend.name !== 'raft' && run.oneIn(3, 'renamed');
    const more = keepsOption && !isOutdated ? restoreOf(origins.toReversed()) : { create: run.oneIn(2, 'create') };
    const store = await this.#open(site, more, isRenamed ? 'renamed' : undefined);
    run.expect(
      'the identity and the warnings',
      [store.identity, this.#warnings.length > 0],
      [site.identity, isRenamed],
    );
    const { epochs } = site.reference;
    run.expect('the epochs after a restart', await store.epochs([...epochs.keys()]), [...epochs.values()]);
    await this.#use(site, store);
  }

  async #takeOver(site: Site): Promise<void> {
    const { kind, identity } = site;
    if (kind !== 'durable')
      await this.#rejects('a start without takeOver', this.#open({ ...site, kind: 'durable' }), 'TROUPE_STORAGE_OWNER');
    site.kind = 'durable';
    site.reference.epochs.delete(0);
    const store = await this.#open(site, { takeOver: true });
    this.#verifyWarnings(this.#storesBeside(site));
    const taken = {
      ...identity,
      id: store.identity?.id,
      kind: 'durable',
      name: DEFAULT_NAMES.durable,
      merged: { [kind]: identity?.id },
    };
    this.#run.expect('the identity after a take-over', store.identity, kind === 'durable' ? identity : taken);
    await this.#use(site, store);
  }

  async #read(site: Site): Promise<void> {
    const source = site.backend.source?.(site.path);
    if (source === undefined)
      return await this.#rejects(
        'a reader of a Raft store',
        openReader({ directory: site.path }),
        'TROUPE_SERVICE_UNSUPPORTED',
      );
    await using reader = await openReader(source);
    await verifyReader(this.#run, reader, site);
    await this.#rejects(
      'a cancelled backup',
      backUpReader(reader, 'cancelled', { signal: AbortSignal.abort() }),
      'TROUPE_SERVICE_CANCELLED',
    );
    await this.#backUp(site, (file, onProgress) => backUpReader(reader, file, { onProgress }));
  }

  async #backUp(site: Site, write: (file: string, onProgress: () => void) => Promise<unknown>): Promise<void> {
    const source = `backup_${this.#run.nextId()}`;
    let reports = 0;
    await write(source, () => reports++);
    this.#run.expect('whether a backup reports progress', reports > 0, true);
    this.#backups.push({ ...site, site, source, reference: new ReferenceStore([site.reference]) });
  }

  #copyOf(site: Site): Copy {
    const source = site.backend.source?.(site.path);
    return source ? { ...site, site, source } : (this.#backups.findLast((each) => each.site === site) as Copy);
  }

  async #merge(): Promise<void> {
    const run = this.#run;
    const all = [...this.#backups, ...[...this.#sites].map((site) => this.#copyOf(site))];
    const groups = [...Map.groupBy(all, ({ kind }) => kind).values()];
    const copies = groups.map((group) => run.pick('source', group)).filter(({ kind }) => kind !== 'durable');
    const surplus = run.pick('surplus source', all);
    await this.#restore([...copies, surplus], 'durable');
    await this.#restore(copies, 'durable');
  }

  async #restore(copies: readonly Copy[], target?: ServiceKind): Promise<void> {
    const run = this.#run;
    const [first] = copies as [Copy];
    const kind = target ?? run.pick('target', [first.kind, first.kind, 'durable']);
    // The simulated server runs one transaction at a time, so it cannot be both the source and the target.
    const readsServer = copies.some(({ source }) => typeof source !== 'string' && 'postgres' in source);
    const site = this.#newSite(
      kind,
      copies,
      this.#durableBackends.filter(({ name }) => !readsServer || name !== 'postgres'),
    );
    const opening = this.#open(site, restoreOf(copies));
    const isPlain = copies.length === 1 && first.kind === kind;
    const merged = Object.fromEntries(copies.map((each) => [each.kind, each.identity?.id]));
    if (!isPlain && (kind !== 'durable' || 'durable' in merged || Object.keys(merged).length < copies.length)) {
      await this.#rejects('sources that do not fit', opening, 'TROUPE_BACKUP_MISMATCH');
      return run.expect('the files of a rejected restore', await run.world.disk('a').list(site.path), []);
    }
    const store = await opening;
    const { identity } = store;
    run.expect(
      'the restored identity',
      [identity?.id === first.identity?.id, identity?.merged, identity?.hasStaged],
      [isPlain, isPlain ? first.identity?.merged : merged, undefined],
    );
    // The source may have issued later epochs since it was copied.
    for (const [shard, epoch] of new ReferenceStore(copies.map((each) => each.site.reference)).epochs)
      if (site.reference.epochs.has(shard)) site.reference.epochs.set(shard, epoch);
    await this.#use(site, store);
    if (this.#isLeftOpen) return;
    await (await this.#open(site, restoreOf(copies.toReversed()))).close();
    await this.#rejects('a second restore', this.#open(site, restoreOf(this.#backups.slice(-1))), MISMATCH);
    if (typeof first.source === 'string' || !run.deal('the source is used again', [true, false])) return;
    await this.#reopen(first.site);
    await this.#rejects('an outdated copy', this.#open(site, restoreOf(copies)), MISMATCH);
  }

  async #mistake(site: Site): Promise<void> {
    const run = this.#run;
    const other = run.pick(
      'other kind',
      NAMESPACES.filter((kind) => kind !== site.kind),
    );
    await this.#rejects('the store of another service', this.#open({ ...site, kind: other }), 'TROUPE_STORAGE_OWNER');
    await this.#restore([this.#copyOf(site)], other);
    const own = this.#backups.findLast((each) => each.site === site && each.kind === site.kind);
    if (own) await this.#rejects('a restore over data', this.#open(site, restoreOf([own])), MISMATCH);
    for (const backend of new Set(this.#durableBackends)) {
      const absent = { ...site, backend, kind: 'durable', path: `absent_${run.nextId()}` } as const;
      for (const more of [{ create: false }, { takeOver: true }, { restore: { directory: 'absent' } }])
        await this.#rejects(
          `an absent ${backend.name} store`,
          this.#open(absent, more),
          backend.name === 'raft' && !('restore' in more) ? 'TROUPE_RAFT_STORE_MISSING' : MISSING,
        );
      if (backend.source)
        await this.#rejects('a reader of an absent store', openReader(backend.source(absent.path)), MISSING);
      if (backend.name !== 'postgres') continue;
      await (await this.#open(absent)).close();
      this.#verifyWarnings([]);
    }
    for (const option of [
      null,
      'disk',
      {},
      { raft: { storage: null } },
      { directory: '' },
      { directory: 'x', restore: null },
      { directory: 'x', restore: { directory: '' } },
    ])
      await this.#rejects(
        'an invalid option',
        openEntityStore(this.#system, option as never, 'x', 'durable'),
        'TROUPE_OPTION_INVALID',
      );
    await this.#rejects(
      'an invalid source',
      openReader(run.deal('invalid source', [{}, { directory: '' }, { postgres: { table: '"' } }]) as never),
      'TROUPE_OPTION_INVALID',
    );
  }

  /** Nothing may copy, or take over, a store that is running. */
  async #intrude(site: Site, store: OpenEntityStore): Promise<void> {
    const code = store.isExclusive ? 'TROUPE_STORAGE_LOCKED' : 'TROUPE_ENTITY_STORE_IN_USE';
    const copies = [this.#copyOf(site)];
    const announce = () => store.presence?.announce(undefined, 15_000);
    const rejects = async (label: string, opened: Site, more: object): Promise<void> => {
      const isHidden = site.backend.forgetSystems && this.#run.deal('hidden', [true, true, false]);
      await (isHidden ? site.backend.forgetSystems?.(site) : announce());
      const reconnecting = isHidden && this.#run.world.sleep(3_000).then(announce);
      await Promise.all([this.#rejects(label, this.#open(opened, more), code), reconnecting]);
    };
    const target = this.#newSite(
      site.kind,
      copies,
      this.#backends.filter(({ name }) => name === 'directory'),
    );
    await rejects('a copy of a running store', target, restoreOf(copies));
    if (site.kind !== 'durable')
      await rejects('a take-over of a running store', { ...site, kind: 'durable' }, { takeOver: true });
    for (const copy of this.#sites)
      if (
        copy.kind === copy.creator &&
        copy.origins.some((each) => each.site === site && typeof each.source !== 'string')
      )
        await this.#rejects('a copy whose source is running', this.#open(copy, restoreOf(copy.origins)), MISMATCH);
    await store.presence?.withdraw();
  }

  async #use(site: Site, store: OpenEntityStore): Promise<void> {
    const [run, { backend, reference }] = [this.#run, site];
    const calls = new StoreCalls(run, store, site);
    run.note(`${backend.name} store`);
    site.identity = store.identity;
    site.uses++;
    run.expect('whether a store is exclusive', store.isExclusive, backend.name !== 'postgres' && !store.isCustom);
    await calls.claim([...new Set([...calls.shards, ...reference.epochs.keys()])]);
    await calls.verify();
    for (let rounds = { memory: 30, directory: 6, raft: 3, postgres: 3 }[backend.name]; rounds > 0; rounds--)
      await calls.round();
    if (backend.name === 'memory') return await calls.verify();
    const event = run.deal(`event in ${backend.name}`, ['fault', 'fault', 'intruder', 'none']);
    if (event === 'fault') await (backend.fail?.(site, calls, this.#system) ?? store.trimLog?.({}));
    if (event === 'intruder' && backend.source) await this.#intrude(site, store);
    await calls.save();
    this.#sites.add(site);
    const host = clientHost(this.#system);
    const lifetime = { name: DEFAULT_NAMES[site.kind], host } as Lifetime;
    await this.#backUp(site, (file, onProgress) =>
      writeBackup(host, file, calls.store.backup(new BackupRun(lifetime, { onProgress }))),
    );
    await calls.verify();
    await this.#close(site, calls);
  }

  async #close(site: Site, calls: StoreCalls): Promise<void> {
    const [run, { backend }] = [this.#run, site];
    const saving = calls.save();
    const end = run.deal(`end of ${backend.name}`, ['idle', 'busy', 'resumed', 'power loss']);
    // Only a directory finishes its saves when it closes.
    if (end !== 'busy' || backend.name !== 'directory') await saving;
    this.#isLeftOpen = end === 'power loss' && backend.name !== 'postgres';
    if (this.#isLeftOpen) return;
    const sweepsLater = backend.name === 'directory';
    if (sweepsLater && end === 'idle') await run.world.sleep(SWEEP_TICKS);
    await Promise.all([saving, calls.store.close()]);
    await this.#rejects('a read of a closed store', calls.read(), UNAVAILABLE);
    if (sweepsLater && end === 'resumed') {
      const store = await openEntityStore(this.#system, backend.option(site.path, {}), undefined, site.kind);
      await run.world.sleep(SWEEP_TICKS).then(() => store.close());
    }
    if (backend.countItems && !(sweepsLater && end === 'busy'))
      run.expect('the number of stored items', await backend.countItems(site), site.reference.itemCount);
    await backend.verifyClosed?.();
  }
}
