import { expect, it } from 'vitest';
import type { Activation } from './activation.ts';
import { Contents } from './contents.ts';

it('keeps a request id that is saved in the millisecond in which a blank entity expires', async () => {
  const type = { name: 'Blank', version: 1, durable: true };
  const contents = new Contents({
    type,
    surroundings: { servedSince: () => 0 },
    now: () => 1_000,
    save() {},
  } as unknown as Activation);
  const reply = Uint8Array.of(1);
  contents.expiresAt = 1_000;
  const expiring = contents.expire();
  contents.remember('add', 'id', 7, reply);
  contents.takeChange();
  await expiring;
  expect(contents.replyTo('add', 'id', 7)).toBe(reply);
});
