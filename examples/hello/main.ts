/** Spawns an actor on another thread and sends it messages with `ask` and `tell`. Its state stays on that thread. */

import assert from 'node:assert/strict';
import { createSystem } from 'troupe';
import '../textbook/outlive-reader.ts';
import { Greeter } from './greeter.ts';

await using system = await createSystem({ nodes: 2 });
const greeter = await system.spawn(Greeter, 'Hello', { node: 'n2' });

const answer = await greeter.ask.greet('world');
console.log(answer);
assert.equal(answer, 'Hello, world, from n2!');

greeter.tell.greet('you, who do not wait for an answer');
const greeted = await greeter.ask.greeted();
console.log(`${greeted} were greeted.`);
assert.equal(greeted, 2);
