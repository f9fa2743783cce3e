/** Erasing the runs of one customer by their prefix. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isTroupeError } from 'troupe';
import type { ListOptions } from 'troupe/workflow';
import { expect, it } from 'vitest';
import { define, setUpUnder } from './fixtures/kit.ts';

const prefix = 'customer-81/';

it('the loop in the manual deletes a run that completes after it was listed', async () => {
  const manual = readFileSync(join(import.meta.dirname, '../../docs/guides/upkeep.md'), 'utf8');
  const [loop] = /^for \(let runs.*?(?=^```)/ms.exec(manual) ?? [];
  const erase = new Function('app', 'prefix', 'isTroupeError', `return (async () => { ${loop} })()`);
  const kit = await setUpUnder(
    '0.4',
    define((flow) => flow.waitFor('finish')),
  );
  const { workflows } = kit;
  for (const id of [`${prefix}a`, `${prefix}b`, 'other']) await kit.settle(workflows.begin('W', 0, { id }));
  async function list(options: ListOptions) {
    const runs = await workflows.list(options);
    if (runs.length === 2) await workflows.send('W', `${prefix}a`, 'finish');
    return runs;
  }
  const app = {
    workflows: { list, terminate: workflows.terminate.bind(workflows), delete: workflows.delete.bind(workflows) },
  };
  expect(await kit.settle(erase(app, prefix, isTroupeError))).toBeUndefined();
  expect(await workflows.list()).toMatchObject([{ id: 'other' }]);
});
