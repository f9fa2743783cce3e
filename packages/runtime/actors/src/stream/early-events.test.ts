import { createInterface } from 'node:readline';
import { PassThrough } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import { testSystem } from '../testkit/index.ts';

type Source = 'lines' | 'flowing';

/** A child process that exits resumes its `stdout` in the same way. */
const open = (input: PassThrough, source: Source): AsyncIterable<string> =>
  source === 'lines' ? createInterface({ input }) : input.resume();

const Pipe = defineActor(import.meta, 'Pipe', {
  init: () => ({ input: new PassThrough({ objectMode: true }) }),
  on: {
    returned({ input }, { source, fails }: { source: Source; fails: boolean }, ctx) {
      ctx.self.tell.write(fails);
      return open(input, source);
    },
    work({ input }, { source, fails }: { source: Source; fails: boolean }, ctx) {
      ctx.self.tell.write(fails);
      return ctx.later(() => open(input, source));
    },
    /** Runs before the stream's first read, and delays it. */
    async write({ input }, fails: boolean): Promise<void> {
      await setImmediate();
      if (fails) input.destroy(new Error('No such file.'));
      else input.end('one\ntwo');
      await setImmediate();
    },
  },
});

describe.each(['returned', 'work'] as const)('an emitter that emits before its first read (%s)', (kind) => {
  it.each([
    ['lines', ['one', 'two']],
    ['flowing', ['one\ntwo']],
  ] as const)('loses no item (%s)', async (source, items) => {
    await using system = await testSystem();
    const pipe = await system.spawn(Pipe);
    expect(await Array.fromAsync(pipe.stream[kind]({ source, fails: false }))).toEqual(items);
  });

  it('passes its error to the reader', async () => {
    await using system = await testSystem();
    const pipe = await system.spawn(Pipe);
    await expect(Array.fromAsync(pipe.stream[kind]({ source: 'lines', fails: true }))).rejects.toThrow('No such file.');
  });
});
