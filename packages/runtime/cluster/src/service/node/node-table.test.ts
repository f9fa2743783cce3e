import { expect, it } from 'vitest';
import { createNodeTableMemory, NodeTable } from './node-table.ts';

it('gives a remote node the same index in every view of the shared table', () => {
  const memory = createNodeTableMemory();
  const tables = [new NodeTable(memory), new NodeTable(memory)];
  const nodes = Array.from({ length: 2_000 }, (_, at) => ({ id: `${at}.0`, process: 'é'.repeat(32), name: `n${at}` }));
  const indexes = nodes.map((node, at) => tables[at % 2]?.add(node) as number);
  for (const table of tables) {
    expect(nodes.map((node) => table.add(node))).toEqual(indexes);
    expect(indexes.map((index) => table.at(index))).toEqual(nodes);
  }
});
