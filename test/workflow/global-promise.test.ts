/** The wrappers of `Promise.race` and `Promise.any` do not affect other code. */

import { Operations } from '@troupe/workflow/internal';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { define, never, setUp } from './fixtures/kit.ts';

type Combinator = (members: Iterable<unknown>) => Promise<unknown>;
const methods = Promise as unknown as Record<'race' | 'any', Combinator>;

describe.each(['race', 'any'] as const)('Promise.%s', (name) => {
  const native = methods[name];

  it('behaves as the native method during a turn, and is restored', async () => {
    const invalid = {
      [Symbol.iterator](): never {
        throw new Error('invalid');
      },
    };
    const kit = await setUp(
      define(async () => [
        methods[name].name,
        methods[name].length,
        await methods[name](invalid).catch((error: Error) => error.message),
        await methods[name](5 as never).catch((error: Error) => error.name),
        await methods[name](new Set([never(), 1]).values()),
      ]),
    );
    await kit.begin();
    expect(await kit.result()).toEqual([name, 1, 'invalid', 'TypeError', 1]);
    expect(methods[name]).toBe(native);
  });

  it('stays replaced if a library replaces it during a turn, and the promises of other code stay plain', async () => {
    onTestFinished(() => void (methods[name] = native));
    let replacement: Combinator | undefined;
    const kit = await setUp(
      define(async (flow) => {
        const found = methods[name];
        methods[name] = replacement ??= (members) => found.call(Promise, members);
        return await methods[name]([flow.sleep(60_000), flow.sleep(1).then(() => 'slept')]);
      }),
    );
    await kit.begin();
    expect(await kit.result()).toBe('slept');
    expect(methods[name]).toBe(replacement);
    const member = Promise.resolve(1);
    expect([await methods[name]([member]), Object.getPrototypeOf(member)]).toEqual([1, Promise.prototype]);
  });

  it('is restored after a turn that throws', async () => {
    const settle = vi.spyOn(Operations.prototype, 'settle').mockImplementationOnce(() => {
      throw new Error('The outcome cannot be read.');
    });
    onTestFinished(() => settle.mockRestore());
    const kit = await setUp(define((flow) => flow.sleep(1)));
    await kit.begin();
    await kit.system.advance(60_000);
    expect(settle).toHaveBeenCalled();
    expect(methods[name]).toBe(native);
  });
});
