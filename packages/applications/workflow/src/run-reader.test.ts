import { expect, it } from 'vitest';
import { RunReader } from './run-reader.ts';
import { idConflict } from './same-input.ts';

const CONFLICT = idConflict('Order', 'x', 'exists with another input');
const RUNNING = { turns: 1, startedAt: 1 };
const ENDED = { ...RUNNING, endedAt: 2, output: Uint8Array.of(7) };

/** Reads a run that is deleted as soon as it has ended. */
function read(checkInput: (isDeleted: boolean) => void) {
  let isDeleted = false;
  const ref = {
    stream: {
      async *changes() {
        yield RUNNING;
      },
      async *outcome() {
        isDeleted = true;
        yield ENDED;
      },
    },
  };
  const lifetime = { onClose: () => () => {} };
  return new RunReader(lifetime as never, ref as never, 'outcome', async () => checkInput(isDeleted)).next();
}

it('withholds the output of a run with another input, even if the run is deleted as it ends', async () => {
  const reading = read((isDeleted) => {
    if (!isDeleted) throw CONFLICT;
  });
  await expect(reading).rejects.toBe(CONFLICT);
});

it('returns the output of a run with the same input, even if the run is deleted as it ends', async () => {
  const reading = read((isDeleted) => {
    if (isDeleted) throw new Error('no such run');
  });
  expect((await reading).output).toBe(ENDED.output);
});
