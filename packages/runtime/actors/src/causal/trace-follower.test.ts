import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type FollowedIncarnation, TraceFollower } from './trace-follower.ts';
import { createTraceMemory, HEAD_BYTES, slotBytes } from './trace-memory.ts';
import { readTrace } from './trace-reader.ts';
import { CODES, TraceWriter } from './trace-writer.ts';

const LIMIT = 16;

function incarnation(node: number) {
  const memory = createTraceMemory(LIMIT, 0, true);
  const writer = new TraceWriter(memory);
  const source = { memory, node, life: 1, names: ['main', 'n1'], clock: undefined };
  return {
    ...source,
    ended: undefined as FollowedIncarnation['ended'],
    /** Consecutive sends of one kind share a slot. */
    send(lamport: number, kind = 0): void {
      if (writer.joins(CODES.send, kind, node, undefined, 1, 0, lamport, lamport)) return;
      writer.begin(CODES.send, 0, lamport, []);
      writer.label(`kind ${kind}`);
      writer.message(1, node, lamport);
      writer.end();
    },
  };
}

it('reads the new events of the whole trace, and reports those that it has missed', () => {
  fc.assert(
    fc.property(fc.array(fc.array(fc.nat(1), { maxLength: 3 * LIMIT, size: 'max' })), ([earlier = [], ...rounds]) => {
      const node = incarnation(0);
      let lamport = 0;
      for (const kind of earlier) node.send(++lamport, kind);
      const follower = new TraceFollower(() => [node]);
      for (const kinds of rounds) {
        const before = lamport;
        for (const kind of kinds) node.send(++lamport, kind);
        const { incarnations, events } = follower.read();
        const expected = readTrace(node).events.filter((event) => event.lamport > before);
        expect(events.toArray()).toEqual(expected);
        if (kinds.length !== LIMIT) expect(incarnations[0]?.isCut).toBe(kinds.length > LIMIT);
      }
    }),
    { seed: 1 },
  );
});

it('merges the nodes as they were at the reading, and reports a crash once', () => {
  const [main, worker] = [incarnation(0), incarnation(1)];
  const follower = new TraceFollower(() => [main, worker]);
  const read = (during = () => {}): string[] => {
    const { events } = follower.read();
    during();
    return events.map(({ node, kind, lamport }) => `${node} ${kind} ${lamport}`).toArray();
  };
  main.send(2);
  worker.send(1);
  worker.send(3);
  expect(read(() => worker.send(4))).toEqual(['n1 send 1', 'main send 2', 'n1 send 3']);
  worker.ended = { reason: 'killed', at: 0, isCrash: true };
  expect([read(), read()]).toEqual([['n1 send 4', 'n1 crash 4'], []]);
});

it('skips an invalid slot, and names its node', () => {
  const [main, worker] = [incarnation(0), incarnation(1)];
  const follower = new TraceFollower(() => [main, worker]);
  main.send(1);
  worker.send(2, 0);
  worker.send(3, 1);
  new Uint8Array(worker.memory.bytes, HEAD_BYTES, slotBytes(worker.memory)).fill(0xff);
  expect(Array.from(follower.read().events, ({ lamport }) => lamport)).toEqual([1, 3]);
  expect([...follower.damaged]).toEqual(['n1']);
});
