import { expect, it } from 'vitest';
import { replicated, tableOf } from '../replicated.ts';
import { read, unpackReply, write } from './calls.ts';
import { tableContext } from './table-context.ts';
import { CODEC_FORMAT } from './table-state.ts';

type Customers = { rows: Map<number, { since: Date }> };

function nextMonth(date: Date): Date {
  date.setUTCMonth(date.getUTCMonth() + 1);
  return date;
}
const since = ({ rows }: Customers, id: number) => rows.get(id)?.since as Date;

const table = tableOf(
  replicated({
    init: (): Customers => ({ rows: new Map(Array.from({ length: 1_000 }, (_, id) => [id, { since: new Date(0) }])) }),
    on: {
      renew: (state, id: number) => void nextMonth(since(state, id)),
      add: ({ rows }, id: number) => void rows.set(id, { since: new Date(0) }),
    },
    reads: { due: (state, id: number | null) => (id === null ? null : nextMonth(since(state, id))) },
  }),
);

it('gives the same answer each time that a read computes with a date, after its checks are used up', () => {
  const state = { format: CODEC_FORMAT, data: table.init(), runs: new Map() };
  const call = (run: typeof read, handler: string, payload: unknown) =>
    unpackReply(run(table, state, { handler, payload, format: CODEC_FORMAT }, tableContext(0, ''), true));
  const dueTwice = (id: number) => [call(read, 'due', id), call(read, 'due', id)];
  const twice = (date: string) => [{ value: new Date(date) }, { value: new Date(date) }];
  for (let count = 0; count < 100; count++) call(read, 'due', null);

  expect(dueTwice(999)).toEqual(twice('1970-02-01'));
  call(write, 'renew', 999);
  expect(dueTwice(999)).toEqual(twice('1970-03-01'));
  call(write, 'add', 1_000);
  expect(dueTwice(1_000)).toEqual(twice('1970-02-01'));
});
