import { expect, it } from 'vitest';
import { BufferedBytes } from '../server/quotas.ts';
import { serialize } from '../server/source.ts';
import { Outbox } from './outbox.ts';
import { Permission } from './permission.ts';

it("counts a shared event once towards the gateway's budget, until its last outbox lets it go", () => {
  const budget = new BufferedBytes();
  const event = serialize({ value: ['x'.repeat(2 ** 20)], cursor: '1' });
  function follower(userId: string): Outbox {
    const outbox = new Outbox({ userId, isIdle: false, grantor: '' }, budget);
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
