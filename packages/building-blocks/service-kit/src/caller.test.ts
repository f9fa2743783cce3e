import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it } from 'vitest';
import { Caller } from './caller.ts';

it('a store that a handler, step or job enters does not reach the next one', () => {
  const request = new AsyncLocalStorage<string>();
  const [one, other] = [0, 1].map((): Caller => Reflect.construct(Caller, [])) as [Caller, Caller];
  one.run(() => request.enterWith('entered'));
  expect(other.run(() => [request.getStore(), Caller.ambient === other])).toEqual([undefined, true]);
  expect(Caller.ambient).toBeUndefined();
});
