import { expect, it } from 'vitest';
import { BufferedBytes } from '../server/quotas.ts';
import { serialize } from '../server/source.ts';
import { Permission } from './permission.ts';
import { UnconfirmedUpdates } from './unconfirmed-updates.ts';

it("counts a shared event once towards the gateway's budget, until its last outbox lets it go", () => {
  const budget = new BufferedBytes();
  const event = serialize({ value: ['x'.repeat(2 ** 20)], cursor: '1' });
  function follower(userId: string): UnconfirmedUpdates {
    const outbox = new UnconfirmedUpdates({ userId, isIdle: false, grantor: '' }, budget);
    outbox.push(1, event, new Permission());
    return outbox;
  }
  const confirming = follower('ann');
  const once = budget.load('eve');
  const [cut, closing] = [follower('bob'), follower('cat')];
  expect(budget.load('eve') / once).toBeCloseTo(1);
  confirming.attach(1);
  cut.drop(() => true);
  expect(budget.load('eve') / once).toBeCloseTo(1);
  closing.release();
  cut.attach(1);
  expect([budget.shared, ...['ann', 'bob', 'cat'].map((user) => budget.load(user))]).toEqual([0, 0, 0, 0]);
});

function outboxOf(budget: BufferedBytes) {
  const [outbox, permission] = [
    new UnconfirmedUpdates({ userId: 'ann', isIdle: false, grantor: '' }, budget),
    new Permission(),
  ];
  permission.finish();
  const read = () => new Promise<string>((resolve) => outbox.read(outbox.link, ([text]) => resolve(text)));
  return { outbox, permission, read };
}

it('keeps only the last value that it has sent of a view, and sends that again', async () => {
  const budget = new BufferedBytes();
  const { outbox, permission, read } = outboxOf(budget);
  const loads: number[] = [];
  for (const letter of 'abcd') {
    outbox.push(1, serialize({ value: [letter.repeat(2 ** 16)], replaces: true }), permission);
    expect(await read()).toContain(letter.repeat(8));
    loads.push(budget.load('ann'));
  }
  expect((loads[3] as number) / (loads[0] as number)).toBeCloseTo(1, 1);
  expect(outbox.attach(1).missed).toEqual([]);
  expect(JSON.parse(await read()).updates.map(([serial]: number[]) => serial)).toEqual([4]);
  outbox.attach(4);
  expect([outbox.size, budget.load('ann')]).toEqual([0, 0]);
});

it('counts the memory of short values, and not only their text', () => {
  const budget = new BufferedBytes();
  const { outbox, permission } = outboxOf(budget);
  for (let count = 0; count < 2 ** 17; count++) outbox.push(1, serialize({ value: [1] }), permission);
  expect(budget.load('ann')).toBeGreaterThan(1);
});
