/**
 * A sleeping node polls for the reply to an ask, so it reads its rings from the caller's context instead of a port's.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { until } from '../until.ts';
import { Prompter, request, Witness } from './fixtures/scopes.ts';
import { running } from './running.ts';

const ASKS = 300;

it('messages that arrive while a program awaits a reply are not handled in the async context of that program', async () => {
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
