import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import { runParts } from './part.ts';

const right = {
  title: 'Right',
  example: 'hello',
  run: async () => ({ rate: '7/s', load: 'puts', fault: 'a kill', check: 'exact' }),
};
const wrong = { title: 'Wrong', example: 'hello', run: async () => assert.fail('a write was lost') };

it('prints the rate, the example, the load, the fault and the check of a part', async () => {
  let text = '';
  expect(await runParts([right], (piece) => (text += piece))).toBe(0);
  expect(text).toMatch(/^1\. Right: 7\/s +examples\/hello\n +load +puts\n +fault +a kill\n +check +exact\n/);
});

it('exits 1 after a wrong result, and still runs the other parts', async () => {
  let text = '';
  expect(await runParts([wrong, right], (piece) => (text += piece))).toBe(1);
  expect(text).toMatch(/Wrong: FAILED\n.*a write was lost.*2\. Right: 7\/s.*1 of 2 parts passed/s);
});
