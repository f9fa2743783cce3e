import { move } from '@troupe/codec';
import { describe, expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import { testSystem } from '../testkit/index.ts';
import { defineTask } from './task.ts';

const double = defineTask(import.meta, 'double', async (n: number) => n * 2);
const zeros = defineTask(import.meta, 'zeros', (length: number) => new Uint8Array(length));
const none = defineTask(import.meta, 'none', () => 'nothing needed');

const alarm = Promise.withResolvers<string>();
const nap = defineTask(import.meta, 'nap', () => alarm.promise);

const Doubler = defineActor(import.meta, 'Doubler', {
  init: () => ({}),
  on: {
    double: (_state, n: number, ctx) => ctx.compute(double, n),
  },
});

describe('tasks on a host without a pool', () => {
  it('run on the thread of the node, under virtual time', async () => {
    await using system = testSystem();
    const doubler = await system.spawn(Doubler);
    const answer = doubler.ask.double(21);
    await system.settle();
    expect(await answer).toBe(42);
  });

  it('are waited for by a disposal', async () => {
    const system = testSystem();
    let result: unknown;
    void system.compute(nap).then((value) => (result = value));
    system.kernel.timers.after(2_000, () => alarm.resolve('awake'));
    await system.close();
    expect(result).toBe('awake');
  });

  it('can return large byte arrays without each byte being inspected', async () => {
    await using system = testSystem();
    const answer = system.compute(zeros, 30_000_000);
    await system.settle();
    expect((await answer).length).toBe(30_000_000);
  });

  it('reject a value that is not a task, and an input that cannot be sent', async () => {
    await using system = testSystem();
    await expect(system.compute({ key: 'x' } as never)).rejects.toMatchObject({ code: 'TROUPE_DEFINITION_INVALID' });
    await expect(system.compute(double, (() => 1) as never)).rejects.toMatchObject({
      code: 'TROUPE_VALUE_REFUSED',
      data: { path: 'input' },
    });
  });

  it('take either all moved buffers or, if one cannot be detached, none', async () => {
    await using system = testSystem();
    const buffer = new ArrayBuffer(8);
    // This buffer belongs to Node's pool and cannot be detached.
    const fixed = Buffer.from('small').buffer;
    await expect(system.compute(double, [move(buffer), move(fixed as ArrayBuffer)] as never)).rejects.toMatchObject({
      code: 'TROUPE_VALUE_REFUSED',
      data: { path: 'input' },
    });
    expect(buffer.detached).toBe(false);
  });

  it('require a unique name and a function', () => {
    expect(() => defineTask(import.meta, '', () => 1)).toThrow(/Expected import.meta, a name and a function/);
    expect(() => defineTask(import.meta, 'double', () => 1)).toThrow(/is defined twice/);
  });

  it('require an input only if the function takes one', async () => {
    await using system = testSystem();
    const answer = system.compute(none);
    await system.settle();
    expect(await answer).toBe('nothing needed');
    // @ts-expect-error the input has the wrong type
    const wrong = system.compute(double, 'text');
    // @ts-expect-error the input is required
    const missing = system.compute(double);
    await system.settle();
    expect(await Promise.all([wrong, missing])).toEqual([Number.NaN, Number.NaN]);
  });
});
