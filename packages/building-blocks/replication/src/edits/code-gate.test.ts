import { type Context, defineActor } from '@troupe/actors';
import { testSystem } from '@troupe/actors/testkit';
import { plainToBytes } from '@troupe/state-machine';
import { expect, it } from 'vitest';
import { CodeGate, peersIn } from './code-gate.ts';
import type { ProgramCode } from './program-code.ts';

/** Starts the only running member after an edit, and returns its generation after the first comparisons. */
async function generationWith(voters: readonly string[], ctx: Context): Promise<number> {
  const code = { '1 apply': 2 };
  const stored = plainToBytes({ format: 1, code: { '1 apply': 1 }, generation: 1 });
  const decided = Promise.withResolvers<void>();
  const gate = new CodeGate(ctx, {
    peers: {
      ...peersIn('raft', { group: 'bank', options: { self: 'x' }, peersKey: 'bank' }),
      voters() {
        decided.resolve();
        return voters;
      },
    },
    code: { all: code } as unknown as ProgramCode,
    store: (() => ({ get: () => stored, write() {} })) as never,
    path: [],
    hasOldLog: false,
    findsLocalPeers: true,
    claim: () => ({ running: 1, latest: 1, code }),
    onPeer() {},
  });
  await decided.promise;
  gate.stop();
  return gate.generation;
}

export const Member = defineActor(import.meta, 'Member', {
  init: () => ({}),
  on: { generation: (_state, voters: string[], ctx) => generationWith(voters, ctx as unknown as Context) },
});

it.each([
  ['accepts its edit if it is the only voter', ['x'], 2],
  ['waits for a majority of the voters', ['a', 'b', 'x'], 0],
  ['cannot outrank its group while it knows no voters', [], 0],
])('a member %s', async (_name, voters, generation) => {
  await using system = testSystem();
  await using member = await system.spawn(Member);
  const reply = member.ask.generation(voters);
  await system.advance(100);
  expect(await reply).toBe(generation);
});
