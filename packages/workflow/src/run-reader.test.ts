import { expect, it } from 'vitest';
import { RunReader } from './run-reader.ts';
import { idConflict } from './same-input.ts';

const CONFLICT = idConflict('Order', 'x', 'exists with another input');
const ENDED = { startedAt: 1, output: Uint8Array.of(7) };

/** Reads an ended run whose input check fails, while its id belongs to the run that began at `startedAt`. */
function read(startedAt: number) {
  const ref = {
    stream: {
      async *outcome() {
        yield ENDED;
      },
    },
    ask: { get: async () => ({ startedAt }) },
  };
  const lifetime = { onClose: () => () => {} };
  return new RunReader(lifetime as never, ref as never, 'outcome', () => Promise.reject(CONFLICT)).next();
}

it('withholds the output of a run with another input', async () => {
  await expect(read(ENDED.startedAt)).rejects.toBe(CONFLICT);
});

it('returns the output if the other input is that of the next run', async () => {
  expect((await read(ENDED.startedAt + 1)).output).toBe(ENDED.output);
});
