/**
 * A request id from an earlier incarnation must not match a new request, even though messages and states still contain
 * it.
 */

import { setTimeout } from 'node:timers/promises';
import { createSystem, spawnGroup } from 'troupe';
import type { SnapshotOptions } from 'troupe/snapshot';
import { expect, it } from 'vitest';
import { SILENT } from '../hosts.ts';
import { RelayNode } from './fixtures/relay.ts';

async function pair(options: Pick<SnapshotOptions, 'restore'> = {}) {
  const system = await createSystem({ nodes: 2, logger: SILENT, handleSigterm: false });
  const members = { a: { node: 'n1' }, b: { node: 'n2' } };
  const group = await spawnGroup(system, RelayNode, { group: 'pair', members, options });
  const [a, b] = [...group.values()];
  if (a === undefined || b === undefined) throw new Error('no pair');
  return { system, a, b, [Symbol.asyncDispose]: () => system[Symbol.asyncDispose]() };
}
type Pair = Awaited<ReturnType<typeof pair>>;

/** Asks a, and waits until b has received the forwarded request. */
async function ask({ a, b }: Pair, word: string) {
  const held = async () => {
    for (;;) {
      // The status has a state only once the member is ready.
      const { ready, state } = await b.ask.status();
      if (ready && state !== undefined) return state.core.held.length;
      await setTimeout(5);
    }
  };
  const before = await held();
  const answer = a.ask.request({ kind: 'say', word }).catch(() => 'lost');
  while ((await held()) === before) await setTimeout(5);
  return { answer };
}

async function expectItsOwnAnswer(group: Pair) {
  const { answer } = await ask(group, 'new');
  group.b.tell.request({ kind: 'answer' });
  expect(await answer).toBe('new');
}

it.each([
  ['the member has failed', async ({ a }: Pair) => a.tell.request({ kind: 'fail' })],
  [
    'its node has exited',
    async ({ system }: Pair) => {
      await system.kill('n1');
      await system.whenUp('n1');
    },
  ],
])('a stale reply does not answer a new request after %s', async (_what, end) => {
  await using group = await pair();
  const { answer } = await ask(group, 'old');
  await end(group);
  expect(await answer).toBe('lost');
  await expectItsOwnAnswer(group);
});

it('a stale reply does not answer a new request after a restore from a snapshot', async () => {
  await using before = await pair();
  await ask(before, 'old');
  const reply = await before.b.ask.request({ kind: 'take-global-snapshot' });
  if (typeof reply === 'string' || reply.kind !== 'global-snapshot') throw new Error('no snapshot');
  await using after = await pair({ restore: reply.snapshot });
  await expectItsOwnAnswer(after);
});
