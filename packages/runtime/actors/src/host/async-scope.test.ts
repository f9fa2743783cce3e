import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import { setImmediate } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { asyncScope } from './async-scope.ts';
import { findFrames } from './context-frames.ts';

afterEach(() => void vi.restoreAllMocks());

const scope = asyncScope();

test('uses the context frames of this Node.js, unless they behave unexpectedly', () => {
  expect(scope.outside(findFrames)).toBeDefined();
  vi.spyOn(AsyncLocalStorage.prototype, 'getStore').mockReturnValue(undefined);
  expect(scope.outside(findFrames)).toBeUndefined();
});

test("keeps its value while the code in it uses the application's storage", async () => {
  const request = new AsyncLocalStorage<string>({ defaultValue: 'none' });
  const value = {};
  const read = () => (scope.get() === value ? request.getStore() : 'outside the scope');
  const seen = await request.run('caller', () =>
    scope.run(value, async () => {
      const first = AsyncResource.bind(read);
      request.disable();
      const stores = [read(), await request.run('inner', () => setImmediate().then(read))];
      request.enterWith('entered');
      await setImmediate();
      return [...stores, read(), first()];
    }),
  );
  expect(seen).toEqual(['none', 'inner', 'entered', 'none']);
});

test("restores the caller's context when the body throws", () => {
  const request = new AsyncLocalStorage<string>();
  const body = (): never => {
    request.enterWith('body');
    throw new Error('failed');
  };
  request.run('caller', () => {
    expect(() => scope.run({}, body)).toThrow('failed');
    expect([request.getStore(), scope.get()]).toEqual(['caller', undefined]);
  });
});
