import { createSystem } from 'troupe';
import { Counter, Reader } from './counter.ts';

await using system = await createSystem({ nodes: 'auto' }); // a thread for each CPU core
const counter = await system.spawn(Counter);

await Promise.all(
  ['all the world is a stage', 'and one man in his time plays many parts'].map(async (text) => {
    const reader = await system.spawn(Reader, counter);
    await reader.ask.read(text);
  }),
);
console.log(`Counted ${await counter.ask.get()} words.`);
