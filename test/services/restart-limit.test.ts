import { HOOKS } from '@troupe/state-machine/internal';
import { defineActor } from 'troupe';
import * as pbft from 'troupe/pbft';
import { testSystem } from 'troupe/testkit';
import { expect, it } from 'vitest';

/** Every replica fails at its first checkpoint. */
export const Broken = pbft.definePbft(import.meta, 'Broken', {
  create: () => ({}),
  apply: () => null,
  query: () => null,
  snapshot: () => new Uint8Array(),
  restore: () => ({}),
  ...{
    [HOOKS]: {
      afterCheckpoint() {
        throw new Error('broken');
      },
    },
  },
});

const nodes = Object.fromEntries([...'abcd'].map((name) => [name, 'main']));

/** Proposes commands until the replicas have failed. */
async function breakGroup(owner: Parameters<typeof pbft.start>[0]): Promise<string> {
  const handle = await pbft.start(owner, { machine: Broken, nodes, storage: 'memory' });
  try {
    for (;;) await handle.propose(null, { timeout: 2_000 });
  } catch (error) {
    return (error as { code: string }).code;
  }
}

export const Owner = defineActor(import.meta, 'Owner', {
  init: () => ({ code: '' }),
  on: {
    async run(state, _none: undefined, ctx) {
      state.code = await breakGroup(ctx);
    },
    code: (state) => state.code,
  },
});

export const Failing = defineActor(import.meta, 'Failing', {
  init: () => ({}),
  on: {
    fail() {
      throw new Error('failed');
    },
  },
});

it('members that keep failing do not stop the system', async () => {
  await using system = testSystem({ supervision: { intensity: 3 } });
  const bystander = await system.spawn(Owner);
  const code = breakGroup(system);
  await system.advance(5_000);
  expect(await code).toBe('TROUPE_PBFT_OUTCOME_UNKNOWN');
  expect(await bystander.ask.code()).toBe('');
});

it('members that keep failing do not fail the actor that started them', async () => {
  await using system = testSystem();
  const owner = await system.spawn(Owner);
  owner.tell.run();
  await system.advance(5_000);
  expect(await owner.ask.code()).toBe('TROUPE_PBFT_OUTCOME_UNKNOWN');
});

it("a program's own actor with a backoff counts towards the limit", async () => {
  await using system = testSystem({ supervision: { intensity: 0 } });
  const { whenEnded } = system;
  (await system.spawn(Failing, undefined, { backoff: { min: 1_000 } })).tell.fail();
  await system.advance(1);
  expect(await whenEnded).toMatchObject({ kind: 'error', error: { code: 'TROUPE_RESTART_INTENSITY' } });
});
