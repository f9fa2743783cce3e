import { expect, it } from 'vitest';
import { PackedRows } from './packed-rows.ts';
import { decodeRecord, encodeRecord, pack, type Request } from './record.ts';

it('gives the same record as encoding every row, while rows are added, replaced and removed', () => {
  const packed = new PackedRows();
  const rows = Array.from({ length: 40 }, (_, at): Request => [`id${at}`, new Uint8Array(at), 'add', at, undefined]);
  const lists = [rows.slice(0, 3), rows, rows.with(7, ['other', new Uint8Array(9)]), rows.slice(38), [], rows];
  for (const requests of lists)
    for (const marks of [undefined, pack([['Room/a', 1, 2]])])
      for (const revision of [undefined, [1, 2] as const]) {
        const fields = { version: 1, state: new Uint8Array(2), reminders: [], requests, extras: undefined };
        const decode = (bytes?: Uint8Array) => decodeRecord('A', encodeRecord('A', fields, marks, revision, bytes));
        expect(decode(packed.encode(requests))).toEqual(decode());
      }
});
