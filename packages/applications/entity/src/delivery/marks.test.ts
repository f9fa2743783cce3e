import { expect, it } from 'vitest';
import { decodeRecord, type Extras, encodeRecord } from '../data/record.ts';
import { Marks } from './marks.ts';

function stored(marks: Marks): Extras {
  const extras: Extras = { hasItems: true };
  marks.writeFloorsTo(extras);
  const fields = { version: 1, state: new Uint8Array(1), reminders: [], requests: [], extras };
  return decodeRecord('T', encodeRecord('T', fields, marks.encoded)).extras as Extras;
}

it('stores the latest sequence of every sender, whatever its name and size', () => {
  const senders = ['T/a', 'T/é€😀', `T/${'\ud800'.repeat(512)}`];
  const marks = new Marks({});
  const model = new Map<string, readonly [number, number]>();
  for (const number of [1, 127, 128, 65_535, 65_536, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1, 7])
    for (const [index, from] of senders.entries()) {
      const sequence = index === 0 ? ([number, 3] as const) : ([3, number] as const);
      marks.set(from, sequence);
      model.set(from, sequence);
      expect(stored(marks)).toEqual({ hasItems: true, marks: [...model].map((row) => row.flat()) });
    }
});

it('drops the least recently used marks, and stores their floors', async () => {
  const marks = new Marks({});
  for (const [serial, from] of ['T/a', 'T/b', 'T/c', 'T/a'].entries()) marks.set(from, [1, serial + 1]);
  expect(stored(marks).marks).toHaveLength(3);
  await marks.prune(async (senders) => senders, 2);
  expect(stored(marks)).toMatchObject({
    marks: [
      ['T/a', 1, 4],
      ['T/c', 1, 3],
    ],
    floors: [[expect.any(Number), 1, 2]],
  });
  await marks.prune(async (senders) => senders, 1);
  expect(stored(marks).marks).toEqual([['T/a', 1, 4]]);
  expect(stored(marks).floors?.map((floor) => floor[2])).toEqual([2, 3]);
});
