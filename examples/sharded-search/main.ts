/**
 * A search index in six shards on three threads. A bad query and the loss of a thread cost the other shards nothing, and
 * each document returns to its own shard.
 */

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { createSystem, isTroupeError } from 'troupe';
import '../textbook/outlive-reader.ts';
import { SearchIndex } from './search-index.ts';
import type { Document } from './shard.ts';

const documents = Array.from({ length: 120 }, (_, n) => ({
  id: `doc-${n}`,
  text: n % 2 ? 'black coffee' : 'green tea',
}));
const aboutTea = documents.flatMap(({ id, text }) => (text.endsWith('tea') ? [id] : [])).sort();

await using system = await createSystem({ nodes: 3, logLevel: 'fatal', askTimeout: 30_000 });
const index = await system.spawn(SearchIndex, 6, { node: 'n1' });
const nodes = await index.ask.nodes();
console.log(`The shards run on ${nodes.join(', ')}.`);
assert.deepEqual(new Set(nodes), new Set(['n1', 'n2', 'n3']));

await Promise.all(documents.map(put));
assert.deepEqual(await search('after indexing'), aboutTea);

await assert.rejects(index.ask.search(''), RangeError);
assert.deepEqual(await search('after an empty query'), aboutTea);

await system.kill('n3');
const kept = await search('after the loss of n3');
assert.ok(kept.length > 0 && kept.length < aboutTea.length);

// These writes begin while n3 restarts. One that reached another shard than before would be found twice.
await Promise.all(documents.map(put));
assert.deepEqual(await search('after indexing again'), aboutTea);

/** Writes a document, and repeats that while its shard's node is down. A repeated write changes nothing. */
async function put(document: Document): Promise<void> {
  try {
    await index.ask.put(document);
  } catch (error) {
    if (!isTroupeError(error, 'TROUPE_NODE_DOWN')) throw error;
    await sleep(50);
    await put(document);
  }
}

async function search(when: string): Promise<string[]> {
  const { ids, isPartial } = await index.ask.search('tea');
  console.log(`${ids.length} hits ${when}${isPartial ? ', from the shards that are up' : ''}.`);
  return ids;
}
