import { expect, it } from 'vitest';
import { INPUT_KEY } from './items.ts';
import { repeatChecks } from './same-input.ts';

/** Checks an input against a run whose state was read before its items changed to `items`. */
function check(input: number, items: [string, unknown][]) {
  const range = async (prefix: string, after?: string) =>
    items.filter(([key]) => key.startsWith(prefix) && after === undefined);
  const checks = repeatChecks({ workflow: 'Order', id: 'x', input: Uint8Array.of(input) }, (bytes) => bytes[0]);
  return checks?.saved({ state: { turns: 1 }, range });
}

it('finds no run if it is deleted during the check', async () => {
  expect(await check(1, [])).toBe(false);
});

it('compares the first input of a run that continues as new during the check', async () => {
  const items: [string, unknown][] = [[INPUT_KEY, Uint8Array.of(1)]];
  expect(await check(1, items)).toBe(true);
  await expect(check(2, items)).rejects.toMatchObject({ code: 'TROUPE_WORKFLOW_ID_CONFLICT' });
});
