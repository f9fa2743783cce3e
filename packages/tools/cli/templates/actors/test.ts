import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testSystem } from 'troupe/testkit';
import { Counter, Reader } from './counter.ts';

test('a reader adds its words to the counter', async () => {
  await using system = testSystem();
  const counter = await system.spawn(Counter);
  const reader = await system.spawn(Reader, counter);

  assert.equal(await reader.ask.read('to be or not'), 4);
  assert.equal(await reader.ask.read(''), 0);
  assert.equal(await counter.ask.get(), 4);
});
