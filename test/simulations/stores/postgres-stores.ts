/** The contract of the PostgreSQL store, and the transfers to and from it. It needs `pg` and `@electric-sql/pglite`. */
import { openEntityStore } from '@troupe/entity';
import { openReader } from '@troupe/entity/internal';
import { onPostgres } from '../model/durable/postgres.ts';
import { codeOf, type Run } from '../model/run.ts';
import { type ModelSimulation, modelSimulation } from '../model/simulation.ts';
import { SqlLink, storedText } from '../sql-link.ts';
import { type Backend, directory, UNAVAILABLE } from './backends.ts';
import { ReferenceStore } from './reference-store.ts';
import { verifyReader } from './store-calls.ts';
import { StoreModel } from './store-model.ts';

const DENIED = { code: '42501', severity: 'ERROR' };
const DISK_FULL = { code: '53100', severity: 'ERROR' };
/** The tables that release 0.2 did not always have. */
const LATER_TABLES = ['item_version', 'items', 'collections', 'staged', 'staged_format', 'systems', 'systems_format'];

function postgres(run: Run): Backend {
  const link = new SqlLink();
  const source = (table: string) => ({ postgres: { ...link.connection, table, max: run.pick('connections', [2, 4]) } });
  const faults: NonNullable<Backend['fail']>[] = [
    async function restart({ reference }, calls) {
      let restarts = 0;
      calls.store.onRestart(() => restarts++);
      for (const first of ['epochs', 'save', 'poll']) {
        run.world.kill('db', { powerLoss: true });
        await run.world.start('db').then(() => run.world.sleep(20));
        if (first === 'epochs') await calls.store.epochs(calls.shards);
        if (first === 'poll') await calls.store.staging.pending([]);
        run.expect('the reported restarts', restarts, Number(first !== 'save'));
        for (const _attempt of [1, 2])
          run.expect('a save after a restart', await calls.save().catch(codeOf), UNAVAILABLE);
        run.expect('the reported restarts', restarts--, 1);
        if (run.deal('borrowed', [false, true])) calls.store.onBorrowed([...reference.epochs.keys()]);
        else await calls.claim([...reference.epochs.keys()]);
        await calls.save();
      }
    },
    async function failStatements({ path }, calls) {
      link.fault = { statement: /./, error: run.pick('error', [DENIED, DISK_FULL]), times: Infinity };
      const attempts = [calls.save(), calls.verify(), calls.read(), openReader(source(path))];
      for (const code of await Promise.all(attempts.map((each) => each.catch(codeOf))))
        run.expect('a failed statement', code, UNAVAILABLE);
      await run.world.sleep(100);
      link.fault = { statement: /SKIP LOCKED/, error: DISK_FULL, times: 1 };
      await calls.save().then(() => run.world.sleep(100));
    },
    async function restrictRole({ path, kind }, _calls, system) {
      const tables = ['staged_format', 'systems_format', 'item_version'];
      for (const table of [...tables, 'staged LIMIT']) {
        const error = run.deal('error at the start', [DENIED, DENIED, DENIED, DISK_FULL]);
        link.fault = { statement: new RegExp(`${path}_${table}`), error, times: Infinity };
        const found = await openEntityStore(system, source(path), undefined, kind).then(async (store) => {
          await store.close();
          return [store.staging, store.presence, store.listItems].map(Boolean);
        }, codeOf);
        run.expect(
          'the features of a restricted role',
          found,
          error === DENIED ? tables.map((each) => !each.startsWith(table.slice(0, 4))) : UNAVAILABLE,
        );
      }
    },
  ];
  return {
    name: 'postgres',
    option: (table, more) => ({ ...source(table), ...more }),
    source,
    async fail(...args) {
      // The faults are expensive, so each happens once.
      while (faults.length > 0) {
        await faults.splice(run.choose('database fault', faults.length), 1)[0]?.(...args);
        link.fault = undefined;
      }
    },
    forgetSystems: ({ path }) => link.query(`TRUNCATE ${path}_systems`),
    countItems: async ({ path }) =>
      (await link.query(`SELECT FROM ${path}_items UNION ALL SELECT FROM ${path}_dropped`)).length,
    async raiseFormat(site) {
      await link.query(`DROP TABLE ${LATER_TABLES.map((each) => `${site.path}_${each}`)}`);
      // Release 0.2 recorded no identity either, so a reader infers the kind from the types.
      if (
        site.creator === site.kind &&
        site.kind !== 'durable' &&
        site.reference.types.some((type) => !type.includes('#'))
      )
        await link.query(`DELETE FROM ${site.path} WHERE type = ${storedText('troupe:store')}`);
      const reference = new ReferenceStore([site.reference]);
      for (const [name, row] of reference.rows) reference.rows.set(name, { ...row, items: new Map() });
      const reader = await openReader(source(site.path));
      await verifyReader(run, reader, { ...site, reference });
      for await (const _page of reader.rows());
      await reader[Symbol.asyncDispose]();
      run.expect('a read of a closed reader', await reader.types().catch(codeOf), UNAVAILABLE);
      await link.query(`UPDATE ${site.path}_format SET format = 2`);
    },
    remove: async ({ path }) => void (await link.query(`DROP TABLE ${path}_format`)),
    async verifyClosed() {
      await run.world.sleep(20);
      run.expect('the open connections', link.clients.size, 0);
    },
  };
}

function modelOf(run: Run): StoreModel {
  const backend = postgres(run);
  return new StoreModel(run, [backend, backend, backend, directory(run)], 12);
}

const simulation: ModelSimulation = await onPostgres(() =>
  modelSimulation('model:postgres-stores', modelOf, ['merge']),
);

export default simulation;
