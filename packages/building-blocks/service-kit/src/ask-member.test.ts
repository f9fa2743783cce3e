import { defineActor } from '@troupe/actors';
import { testSystem } from '@troupe/actors/testkit';
import { expect, it } from 'vitest';
import { askMember } from './ask-member.ts';

const Member = defineActor(import.meta, 'Member', {
  init: () => ({}),
  on: { request: (_state, _request: { kind: string }, ctx) => ctx.sleep(60_000) },
});

it.each([
  ['read', 'timeout'],
  ['status', 'timeout'],
  ['propose', 'outcome-unknown'],
])("the error of a '%s' request that times out has the kind %s", async (request, kind) => {
  await using system = testSystem();
  const outcome = askMember(
    { detached: (body) => body() },
    await system.spawn(Member),
    { kind: request },
    { timeout: 100 },
  );
  await system.advance(100);
  expect(await outcome).toMatchObject({ error: { code: 'TROUPE_ASK_TIMEOUT', kind } });
});
