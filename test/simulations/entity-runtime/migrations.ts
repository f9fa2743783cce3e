/** Deploys versions of a definition, forwards and back. Each value records its version, so each conversion can check its input. */
import type { EntityContext, EntityItem } from '@troupe/entity';
import { type EntityType, tryEntity } from '@troupe/entity/internal';
import { ITEM_KEYS } from '../model/durable/entity-scripts.ts';
import { REQUESTED } from '../model/durable/part.ts';
import { codeOf, sortedEntries } from '../model/run.ts';
import { type Harness, LAZY_SAVE, type Workload } from './harness.ts';
import { Programmable } from './programmable.ts';

/** The version that last wrote or converted a value. */
interface Versioned {
  version: number;
  readonly owner?: string;
  readonly padding?: Uint8Array;
}

interface Entity {
  readonly key: string;
  /** Whether each item is versioned. The others are undefined, and no conversion changes them. */
  readonly items: Map<string, boolean>;
  /** The last version that saved the entity without a `migrateItem`, and thus adopted its items. */
  adoptedBy: number;
}

const UNREADABLE = 'TROUPE_ENTITY_UNREADABLE';

export class Migrations implements Workload {
  readonly steps: number = 48;
  readonly expectedLogs: RegExp = /could not be activated|^saved work waits/;
  readonly operations: Workload['operations'] = {
    deploy: [5, () => this.#deploy()],
    use: [5, () => this.#use(this.#pick())],
    'interrupt a migration': [3, () => this.#interrupt()],
    'wake a broken entity': [1, () => this.#wakeBroken()],
    sweep: [2, () => this.#sweep()],
  };
  readonly #harness: Harness;
  readonly #entity: Programmable<Versioned>;
  readonly #entities: Entity[] = ['a', 'b', 'c'].map((key) => ({ key, items: new Map(), adoptedBy: 0 }));
  /** Large items end a page by its size, when they are read or when they are written. */
  readonly #padding: number;
  #deployed = { version: 1, convertsState: false, convertsItems: false };
  #newest = 1;
  /** The conversions that succeed before all others fail. */
  #conversionsLeft = Infinity;
  #hooks = 0;

  constructor(harness: Harness) {
    this.#harness = harness;
    this.#padding = harness.tiny('migration.pageLimit') === undefined ? 2 ** 19 : 0;
    const hook = (): number => this.#hooks++;
    this.#entity = new Programmable<Versioned>(harness, 'Profile', {
      init: (owner) => ({ version: 0, owner }),
      hooks: { activated: hook, passivated: hook },
    });
    harness.store.onSave = ({ key }) => {
      const { version, convertsItems } = this.#deployed;
      for (const entity of this.#entities) if (entity.key === key && !convertsItems) entity.adoptedBy = version;
    };
  }

  /** The check before a deployment predicts what loading will do. */
  async verify(): Promise<void> {
    const { run, store, system } = this.#harness;
    const { key } = this.#pick();
    const [row, { isReadable, isOutdated }] = [store.rows.get(`Profile/${key}`), this.#stored(key)];
    if (row === undefined) return;
    async function* items(): AsyncIterable<EntityItem> {
      yield* await store.items('Profile', key);
    }
    const verdict = await tryEntity(system.kernel, this.#entity.definition as unknown as EntityType, row, items).catch(
      () => UNREADABLE,
    );
    run.expect('the preflight check', verdict, isReadable ? isOutdated : UNREADABLE);
  }

  #pick(): Entity {
    return this.#harness.run.pick('entity', this.#entities);
  }

  #stored(key: string | undefined): { version: number; isPartial: boolean; isOutdated: boolean; isReadable: boolean } {
    const { version: deployed, convertsState, convertsItems } = this.#deployed;
    const { version = deployed, extras } = this.#harness.store.rows.get(`Profile/${key}`) ?? {};
    const isPartial = extras?.itemVersions !== undefined;
    const isReadable =
      version <= deployed && (convertsItems || (!isPartial && (convertsState || version === deployed)));
    return { version, isPartial, isOutdated: isPartial || version !== deployed, isReadable };
  }

  async #deploy(
    kind = this.#harness.run.deal('deployment', ['both', 'state', 'state', 'items', 'neither', 'rollback']),
  ): Promise<void> {
    const { run, entities } = this.#harness;
    const version = kind === 'rollback' ? Math.max(1, this.#newest - 1) : (this.#newest += kind === 'neither' ? 0 : 1);
    const [convertsState, convertsItems] = [
      kind !== 'items' && kind !== 'neither',
      kind !== 'state' && kind !== 'neither',
    ];
    const convert = (value: Versioned, bytes: number): Versioned => {
      if (this.#conversionsLeft-- > 0) return { ...value, version, padding: new Uint8Array(bytes) };
      if (run.oneIn(2, 'conversion throws')) throw new Error(REQUESTED);
      return undefined as never;
    };
    const migrate = (state: Versioned, from: number): Versioned => {
      run.expect('the version of a state', [from, from < version], [this.#stored(state.owner).version, true]);
      return convert(state, 0);
    };
    const migrateItem = (item: Versioned | undefined, from: number, key: string): unknown => {
      if (item === undefined) return item;
      const { adoptedBy = 0 } = this.#entities.find((each) => each.key === item.owner) ?? {};
      run.expect(`the version of the item ${key}`, [from, from < version], [Math.max(item.version, adoptedBy), true]);
      return convert(item, item.owner === 'a' && key < 'a/2' && version % 3 === 0 ? this.#padding : 0);
    };
    await entities.close();
    this.#deployed = { version, convertsState, convertsItems };
    this.#entity.define({ version, ...(convertsState && { migrate }), ...(convertsItems && { migrateItem }) });
    await this.#harness.open();
  }

  async #use(entity: Entity): Promise<void> {
    const { run } = this.#harness;
    const [{ key }, { version, convertsState, convertsItems }] = [entity, this.#deployed];
    const before = this.#stored(key);
    const expected = before.version < version && convertsState ? version : (this.#entity.saved(key)?.version ?? 0);
    const reply = await this.#entity.write(key, async (state, ctx) => {
      run.expect(
        'the state and whether it is outdated',
        [state.version, this.#stored(key).isOutdated],
        [expected, false],
      );
      const items = await ctx.items.range<Versioned | undefined>();
      const isCurrent = (item?: Versioned): boolean =>
        item !== undefined && (!convertsItems || Math.max(item.version, entity.adoptedBy) === version);
      run.expect(
        'the items',
        items.map(([name, item]) => [name, isCurrent(item)]),
        sortedEntries(entity.items),
      );
      if (items.length === 0 || run.oneIn(2, 'change')) this.#change(entity, state, ctx);
    });
    run.expect('the reply', reply, before.isReadable ? undefined : UNREADABLE);
    if (!before.isReadable) run.expect('an unreadable record', this.#stored(key), before);
  }

  #change({ key: owner, items }: Entity, state: Versioned, ctx: EntityContext<Versioned>): void {
    const { run } = this.#harness;
    const { version } = this.#deployed;
    state.version = version;
    for (let count = owner === 'c' ? 0 : 6; count > 0; count--) {
      const [name, isVersioned] = [run.pick('item', [...ITEM_KEYS, '"', '\ud800']), !run.oneIn(5, 'undefined')];
      ctx.items.put(name, isVersioned ? { version, owner } : undefined);
      items.set(name, isVersioned);
    }
  }

  /** The entity may stay partly migrated until a later version. */
  async #interrupt(): Promise<void> {
    const harness = this.#harness;
    const { run, store } = harness;
    await this.#deploy('both');
    const [fault, skipped] = [
      run.deal('fault', ['save', 'listItems', 'conversion', 'restart', 'restart']),
      run.choose('progress', 4),
    ];
    if (fault === 'conversion') this.#conversionsLeft = skipped;
    else if (fault === 'restart') store.latency = 6;
    else store.failOnce(fault, run.pick('when', ['before', 'after']), skipped);
    const reply = this.#entity.read(run.pick('entity', ['a', 'b']), () => {});
    if (fault === 'restart') await harness.sleep(run.choose('pause', 40)).then(() => harness.interrupt());
    const outcome = await reply;
    if (fault === 'conversion')
      run.expect('a failed conversion', outcome, this.#conversionsLeft < 0 ? UNREADABLE : undefined);
    else if (fault !== 'restart') run.expect('a failed store', outcome, outcome && 'TROUPE_ENTITY_STORE_UNAVAILABLE');
    [this.#conversionsLeft, store.fault, store.latency] = [Infinity, undefined, 0];
    await harness.sleep(50);
  }

  /** A reminder is postponed without undoing the converted pages, and fires soon after a call has loaded the entity. */
  async #wakeBroken(): Promise<void> {
    const [harness, entity] = [this.#harness, this.#pick()];
    let fired = 0;
    const payload = this.#entity.payload(() => fired++);
    if (!this.#stored(entity.key).isReadable) return;
    await this.#entity.write(entity.key, (_state, ctx) => ctx.remind('write', 100, { payload }));
    await this.#deploy('both');
    this.#conversionsLeft = harness.run.choose('progress', 6);
    await harness.sleep(200);
    harness.run.expect('the runs of the reminder', fired, this.#conversionsLeft < 0 ? 0 : 1);
    this.#conversionsLeft = Infinity;
    await this.#use(entity);
    await harness.sleep(2 * LAZY_SAVE);
    harness.run.expect('the runs of the reminder', fired, 1);
  }

  async #sweep(): Promise<void> {
    const harness = this.#harness;
    const { run, entities, store } = harness;
    const outdated = this.#entities.map(({ key }) => key).filter((key) => this.#stored(key).isOutdated);
    const unreadable = outdated.filter((key) => !this.#stored(key).isReadable);
    const [before, caller] = [
      [this.#hooks, await harness.countActive()],
      run.pick('concurrent call', [undefined, outdated[0]]),
    ];
    let reported = 0;
    const release = store.hold('save');
    const sweeping = entities
      .migrate(this.#entity.definition, { onProgress: ({ migrated }) => void (reported = migrated) })
      .catch((error) => [codeOf(error), error.data.keys, error.data.migrated]);
    await harness.sleep();
    const reply = caller && this.#entity.read(caller, () => 'read');
    await harness.sleep().then(release);
    const migrated = outdated.length - unreadable.length;
    run.expect(
      'a sweep',
      [await sweeping, reported],
      [unreadable.length > 0 ? [UNREADABLE, unreadable, migrated] : migrated, migrated],
    );
    run.expect(
      'the entities that stay outdated',
      outdated.filter((key) => this.#stored(key).isOutdated),
      unreadable,
    );
    if (caller !== undefined)
      run.expect('a call during a sweep', await reply, unreadable.includes(caller) ? UNREADABLE : 'read');
    else run.expect('the hooks and the active entities', [this.#hooks, await harness.countActive()], before);
  }
}
