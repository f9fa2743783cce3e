/** The conformance cases for tables. */

import { deepStrictEqual, strictEqual } from 'node:assert';
import type { Disk, Table } from '@troupe/actors/host';
import type { DiskCase } from './disk-cases.ts';
import { expectRejection, OWNER } from './volume-case.ts';

const hex = (text: string): Buffer => Buffer.from(text, 'hex');
const shown = (bytes: Uint8Array | undefined): string | undefined => bytes && Buffer.from(bytes).toString('hex');
const open = (disk: Disk, root: string): Promise<Table> => disk.openTable({ path: `${root}/table`, owner: OWNER });
const rowsOf = (table: Table): string[] => table.range(hex(''), hex('ffff'), 99).map((row) => row.map(shown).join('='));

export const TABLE_CASES: readonly DiskCase[] = [
  {
    name: 'keeps the committed rows of a table in byte order after it is reopened',
    async run(disk, root) {
      const first = await open(disk, root);
      await first.commit(['ff', '80', '', '0100', '01', '7f'].map((key) => [hex(key), hex(`aa${key}`)]));
      await first.commit([
        [hex('7f'), undefined],
        [hex('55'), undefined],
        [hex('01'), hex('bb')],
        [hex('01'), hex('')],
      ]);
      await first.commit([]);
      await first.close();
      const table = await open(disk, root);
      deepStrictEqual(rowsOf(table), ['=aa', '01=', '0100=aa0100', '80=aa80', 'ff=aaff']);
      deepStrictEqual([shown(table.get(hex('01'))), table.get(hex('7f'))], ['', undefined]);
      deepStrictEqual(table.keys(hex('01'), hex('ff'), 9).map(shown), ['01', '0100', '80']);
      deepStrictEqual(table.keys(hex('0101'), hex('ffff'), 1).map(shown), ['80']);
      deepStrictEqual(table.keys(hex('80'), hex('01'), 9), []);
      deepStrictEqual(table.keys(hex('01'), hex('ff'), 9, true).map(shown), ['80', '0100', '01']);
      deepStrictEqual(table.keys(hex(''), hex('ffff'), 2, true).map(shown), ['ff', '80']);
      deepStrictEqual(table.keys(hex(''), hex('02'), 9, true).map(shown), ['0100', '01', '']);
      deepStrictEqual(table.keys(hex('80'), hex('80'), 9, true), []);
      deepStrictEqual(table.keys(hex('80'), hex('01'), 9, true), []);
      await table.close();
    },
  },
  {
    name: 'applies no part of a commit that has an oversized key',
    async run(disk, root) {
      const table = await open(disk, root);
      const commit = (bytes: number) => table.commit([1, bytes].map((size) => [Buffer.alloc(size), hex('aa')]));
      await expectRejection(() => commit(1_901), 'TROUPE_STORAGE_BATCH');
      deepStrictEqual(rowsOf(table), []);
      await commit(1_900);
      strictEqual(rowsOf(table).length, 2);
      await table.close();
    },
  },
  {
    name: 'completes the commit in progress when a table closes, and rejects later calls',
    async run(disk, root) {
      const table = await open(disk, root);
      await Promise.all([table.commit([[hex('01'), hex('aa')]]), table.close(), table.close()]);
      await expectRejection(() => table.get(hex('01')), 'TROUPE_STORAGE_CLOSED');
      await expectRejection(() => table.commit([[hex('01'), undefined]]), 'TROUPE_STORAGE_CLOSED');
      const again = await open(disk, root);
      deepStrictEqual(rowsOf(again), ['01=aa']);
      await again.close();
    },
  },
  {
    name: 'fences off the commits of an earlier handle of a table',
    async run(disk, root) {
      const [old, current] = [await open(disk, root), await open(disk, root)];
      await expectRejection(() => old.commit([[hex('01'), hex('aa')]]), 'TROUPE_STORAGE_REVOKED');
      await current.commit([[hex('02'), hex('bb')]]);
      deepStrictEqual(rowsOf(current), ['02=bb']);
      await Promise.all([old.close(), current.close()]);
    },
  },
  {
    name: 'does not open the table of another owner, or a volume as a table',
    async run(disk, root) {
      await (await open(disk, root)).close();
      await expectRejection(() => disk.openTable({ path: `${root}/table`, owner: 'other' }), 'TROUPE_STORAGE_OWNER');
      const volume = { path: `${root}/volume`, owner: OWNER };
      await (await disk.openVolume({ ...volume, create: true })).close();
      await expectRejection(() => disk.openTable(volume), 'TROUPE_STORAGE_OWNER');
    },
  },
  {
    name: 'fails the commit of a table whose files were removed',
    async run(disk, root) {
      const table = await open(disk, root);
      await disk.remove(`${root}/table`);
      await expectRejection(() => table.commit([[hex('01'), hex('aa')]]), 'TROUPE_STORAGE_FAILED');
      await table.close();
    },
  },
];
