/** How each kind of store is configured, how it fails, and how its own tables are read. */
import type { System } from '@troupe/actors';
import type { EntityStoreOption, OpenEntityStore, ServiceKind, StoreSource } from '@troupe/entity';
import { memoryStore } from '@troupe/entity/extension';
import { DEFAULT_NAMES } from '@troupe/entity/internal';
import { codeOf, type Run } from '../model/run.ts';
import type { Contents, StoreCalls } from './store-calls.ts';

export const UNAVAILABLE = 'TROUPE_ENTITY_STORE_UNAVAILABLE';

/** A store that exists. */
export interface Site extends Contents {
  readonly backend: Backend;
  readonly path: string;
  readonly creator: ServiceKind;
  /** The copies that it was restored from. */
  readonly origins: readonly Copy[];
  kind: ServiceKind;
  identity: OpenEntityStore['identity'];
  /** How often a service has used it. */
  uses: number;
}

/** A backup or a stopped store, with its contents at that time. */
export interface Copy extends Pick<Site, 'kind' | 'identity' | 'reference' | 'uses'> {
  readonly source: string | StoreSource;
  readonly site: Site;
}

export interface Backend {
  readonly name: 'memory' | 'directory' | 'raft' | 'postgres';
  /** @param more Such as `create` and `restore`. */
  option(path: string, more: object): EntityStoreOption;
  source?(path: string): StoreSource;
  /** Makes some calls fail. The store must work afterwards. */
  fail?(site: Site, calls: StoreCalls, system: System): Promise<void>;
  /** Forgets which systems are running, as a server does after a crash. */
  forgetSystems?(site: Site): Promise<unknown>;
  /** Counts the items of a closed store, including those of erased entities. */
  countItems?(site: Site): Promise<number>;
  /** Gives a closed store the format of a later release. */
  raiseFormat?(site: Site): Promise<void>;
  remove?(site: Site): Promise<void>;
  /** Checks that nothing is left open. */
  verifyClosed?(): Promise<void>;
}

export const memory = (run: Run): Backend => ({
  name: 'memory',
  option: (storeId) => (run.deal('custom', [true, false]) ? { ...memoryStore(), storeId } : 'memory'),
});

export const raft: Backend = {
  name: 'raft',
  option: (directory, more) => ({ raft: { nodes: ['main'], cluster: 'store', storage: { directory, ...more } } }),
};

export function directory(run: Run): Backend {
  const disk = () => run.world.disk('a');
  const openTable = ({ path, origins, creator }: Site) =>
    disk().openTable({
      path: origins.length > 0 ? `${path}/troupe-table` : path,
      owner: `${DEFAULT_NAMES[creator]} 1`,
    });
  return {
    name: 'directory',
    option: (path, more) => ({ directory: path, ...more }),
    source: (path) => ({ directory: path }),
    async fail({ path }, calls) {
      const fault = run.deal('disk fault', ['full', 'remounted', 'unmounted']);
      const copy = disk().copy(path);
      if (fault === 'full') disk().fill();
      else if (fault === 'remounted') disk().replace(copy);
      else await disk().remove(path);
      // A background commit can meet the failure instead, and a fenced save writes nothing.
      const changes = calls.changes();
      const failure = await calls.save(changes).catch(codeOf);
      run.expect('a save on a failing disk', failure ?? UNAVAILABLE, UNAVAILABLE);
      for (const _attempt of [1, 2]) {
        const code = await calls.claim().catch(codeOf);
        if (fault !== 'remounted') run.expect('a claim on a failing disk', code, UNAVAILABLE);
      }
      if (fault === 'unmounted') disk().replace(copy);
      disk().free();
      await calls.claim();
      const epochs = await calls.store.epochs(changes.map(({ shard }) => shard));
      await calls.save(changes.map((change, index) => ({ ...change, epoch: epochs[index] as number })));
    },
    async countItems(site) {
      const table = await openTable(site);
      const { length } = table.keys(Buffer.of(5), Buffer.of(7), 10_000);
      await table.close();
      return length;
    },
    async raiseFormat(site) {
      const table = await openTable(site);
      await table.commit([[Buffer.of(3), Buffer.alloc(7, 9)]]);
      await table.close();
    },
    remove: ({ path }) => disk().remove(path),
  };
}
