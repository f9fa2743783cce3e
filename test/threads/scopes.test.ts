/** A node that sleeps polls for the answer to an ask, and so reads its rings without having been woken by a port. */

import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { until } from '../until.ts';
import { Prompter, request, Witness } from './fixtures/scopes.ts';
import { running } from './running.ts';

const ASKS = 300;

it('what comes while a program waits for its answer is not handled in that program’s async scope', async () => {
  await using run = await running({ nodes: 1 });
  const witness = await run.system.spawn(Witness, undefined, { node: 'main' });
  const prompter = await run.system.spawn(Prompter, witness, { node: 'n1' });
  for (let asked = 0; asked < ASKS; asked++) {
    await sleep(1);
    await request.run('a request', () => prompter.ask.prompt());
  }
  await until(async () => (await witness.ask.seen()).length === ASKS, 'all prompts');
  expect(new Set(await witness.ask.seen())).toEqual(new Set([undefined]));
});
