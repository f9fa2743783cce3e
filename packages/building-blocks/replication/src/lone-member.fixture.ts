/** Prints whether each value matches itself in a key-value machine, in a process that has defined no group. */
import { ticks } from '@troupe/protocol';
import { keyValue, type LogIndex } from '@troupe/state-machine';
import { decoded } from '@troupe/state-machine/internal';
import { BlockWriter } from './block.ts';
import { memberMachine } from './member-machine.ts';

const machine = memberMachine(keyValue(), {});
const at = { index: 1 as LogIndex, time: ticks(0) };

function matchesItself(value: unknown): boolean {
  const state = machine.create();
  machine.apply(state, { kind: 'open-session' }, at);
  const writer = new BlockWriter('command', 1_024);
  writer.begin(at.index, 0, 0);
  writer.add(0, { kind: 'put', key: 'key', value });
  writer.add(1, { kind: 'compare-and-delete', key: 'key', expected: { value } });
  const [, compared] = machine.apply(state, writer.taken(), at) as unknown as { result: unknown }[];
  return (decoded(compared?.result) as { revision: number | null }).revision === 2;
}

console.log(JSON.stringify(['text', 7, { list: [1] }, new Date(5), Buffer.from('bytes')].map(matchesItself)));
