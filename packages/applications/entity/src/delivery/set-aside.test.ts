import { expect, it } from 'vitest';
import { SetAside } from './set-aside.ts';

it('gives later messages greater ids, also after a restore has raised the epoch', () => {
  const messages = new SetAside(undefined, undefined, () => ({}));
  const ids = [1, 1.7e12, 36 ** 8 - 1, 36 ** 8, 1.7e15, Number.MAX_SAFE_INTEGER].map((epoch) =>
    messages.add(['', 'pay', 0, 0, new Uint8Array(), undefined], new Error('failed'), 0, [epoch, 1]),
  );
  expect(ids.toSorted()).toEqual(ids);
  // The handles of every release reject other ids.
  for (const id of ids) expect(id).toMatch(/^[\w-]{1,64}$/);
});
