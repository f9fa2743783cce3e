import { Random } from '@troupe/protocol/testing';
import { describe, expect, it } from 'vitest';
import { vectorClocks } from './causality.ts';
import { to, traceOf } from './trace.fixture.ts';

const lanes = new Map([
  ['n1', 0],
  ['n2', 1],
  ['n3', 2],
]);

describe('vector clocks of a trace', () => {
  const trace = traceOf(
    ['n1', { sent: [to('n2', 0)] }],
    ['n3', {}],
    ['n2', { received: 0, sent: [to('n3', 1)] }],
    ['n1', {}],
    [undefined, {}],
    ['n3', { received: 1 }],
  );
  const clocks = vectorClocks(trace, lanes);

  it('count the events of each node and merge on receipt', () => {
    expect(clocks).toEqual([[1, 0, 0], [0, 0, 1], [1, 1, 0], [2, 0, 0], undefined, [1, 1, 2]]);
  });

  it('distinguish the causal past of an event from concurrent events', () => {
    expect(pastOf(5, trace, clocks)).toEqual([0, 1, 2, 5]);
  });

  it('agree with message paths in many random traces', () => {
    for (let seed = 1; seed <= 200; seed++) expectPaths(drawnTrace(seed));
  });

  it('ignore a message that arrived while the node was down', () => {
    const missed = traceOf(['n1', { sent: [to('n2', 0)] }], ['n2', { received: 0, missed: true }]);
    expect(vectorClocks(missed, lanes)[1]).toEqual([0, 1, 0]);
  });
});

/** Returns the event and its causal past, according to the clocks. */
function pastOf(place: number, trace: ReturnType<typeof traceOf>, clocks: ReturnType<typeof vectorClocks>): number[] {
  return [...trace.keys()].filter((other) => {
    const lane = lanes.get(trace[other]?.node ?? '') ?? -1;
    return (clocks[place]?.[lane] ?? -1) >= (clocks[other]?.[lane] ?? 0);
  });
}

/** Generates events on three nodes. Each may send a message and receive one that is in flight. */
function drawnTrace(seed: number) {
  const random = new Random(seed);
  const underWay: { id: number; to: string }[] = [];
  const names = [...lanes.keys()];
  return traceOf(
    ...Array.from({ length: 25 }, (_, id) => {
      const node = names[random.below(3)] as string;
      const arrival = underWay.findIndex((message) => message.to === node);
      const received = arrival >= 0 && random.below(3) > 0 ? underWay.splice(arrival, 1)[0] : undefined;
      const target = names[random.below(3)] as string;
      if (random.below(2) === 0) return [node, received === undefined ? {} : { received: received.id }] as const;
      underWay.push({ id, to: target });
      const sent = [to(target, id)];
      return [node, received === undefined ? { sent } : { sent, received: received.id }] as const;
    }),
  );
}

/** The oracle: an event is in another's past if a path of program order and messages leads from it to the other. */
function expectPaths(trace: ReturnType<typeof traceOf>): void {
  const clocks = vectorClocks(trace, lanes);
  const pasts: Set<number>[] = [];
  for (const [place, event] of trace.entries()) {
    const direct = [
      trace.findLastIndex(({ node }, index) => index < place && node === event.node),
      event.received === undefined ? -1 : trace.findIndex(({ sent }) => sent.some(({ id }) => id === event.received)),
    ].filter((index) => index >= 0);
    pasts.push(new Set([place, ...direct.flatMap((index) => [...(pasts[index] as Set<number>)])]));
    expect(pastOf(place, trace, clocks)).toEqual([...(pasts[place] as Set<number>)].sort((a, b) => a - b));
  }
}
