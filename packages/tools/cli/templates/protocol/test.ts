import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createSystem } from 'troupe';
import { Register } from './register.ts';

test('a member reads what another has written', async () => {
  await using system = await createSystem();
  await using register = await Register.start(system, {
    nodes: { a: 'main', b: 'main', c: 'main' },
    storage: 'memory',
  });

  await register.ask.write('blue', { member: 'a' });
  assert.equal(await register.ask.read(undefined, { member: 'c' }), 'blue');
});
