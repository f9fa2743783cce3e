import type { TraceEvent } from '@troupe/actors';
import { expect, it } from 'vitest';
import { Collector } from './collector.ts';

const actor = { type: 'Box', id: 1 };
const completed = (events: Partial<TraceEvent>[]): TraceEvent[] =>
  events.map((event) => ({ kind: 'timer', node: 'n1', life: 1, at: 0, lamport: 0, text: '', ...event }));
const incarnations = (cut?: string) => ['n1', 'n2', 'n3'].map((node) => ({ node, life: 1, isCut: node === cut }));

/** Adds the events in slices, as a recording does. */
function captured(events: Partial<TraceEvent>[], earlier: Partial<TraceEvent>[] = [], cut?: string) {
  const collector = new Collector(completed(earlier), () => true);
  collector.beginReading(incarnations(cut));
  for (let at = 0; at < events.length; at += 300) collector.add(completed(events.slice(at, at + 300)));
  return collector.finish();
}

/** An event of the tell that n1 sent to n2 at the Lamport time `sent`. */
const ofTell = (kind: TraceEvent['kind'], sent: number, lamport = sent): Partial<TraceEvent> => ({
  kind,
  lamport,
  ...(kind === 'send' ? { peer: 'n2' } : { node: 'n2', peer: 'n1' }),
  message: { id: `n1/${sent}`, frame: 'tell', target: actor },
});
const sendsOf = (events: readonly TraceEvent[]) =>
  events.flatMap(({ kind, lamport }) => (kind === 'send' ? lamport : []));

it('leaves out a send whose receipt precedes the recording', () => {
  const { events } = captured([ofTell('send', 1), ofTell('send', 3)], [ofTell('receive', 1, 2)]);
  expect(sendsOf(events)).toEqual([3]);
});

it('leaves out a send whose delivery may have been overwritten', () => {
  const sends = [1, 2, 9].map((sent) => ofTell('send', sent));
  const { events, incomplete } = captured([...sends, ofTell('begin', 2, 7)], [], 'n2');
  expect([sendsOf(events), incomplete]).toEqual([[2, 9], ['n2']]);
});

it('shortens a recording to the latest events of all nodes, in the order of time', () => {
  const times = Array.from({ length: 1_000 }, (_, index) => index);
  // The clock of n2 is far ahead, and all its messages were sent before the recording.
  const message = (at: number) => ({ id: `n1/${at}`, frame: 'tell', target: actor }) as const;
  const { events, omitted } = captured([
    ...times.map((at) => ({ node: 'n3', at, lamport: at, actor })),
    ...times.map((at) => ({ kind: 'receive' as const, node: 'n2', at, lamport: 1e6 + at, message: message(at) })),
  ]);
  const expected = times.slice(omitted / 2).flatMap((at) => [at, at]);
  expect(omitted).toBeGreaterThan(0);
  expect(events.map(({ at }) => at)).toEqual(expected);
  expect(events.slice(0, 2).map(({ node }) => node)).toContain('n2');
});

it('keeps the start of a node, and drops its own actors and the polls of other processes', () => {
  const own = (type: string) => ({ type, id: 2 });
  const all: Partial<TraceEvent>[] = [
    { kind: 'start', message: { id: 'main/1', frame: 'control' } },
    { kind: 'spawn', actor: own('InspectorLoader') },
    { kind: 'begin', actor: own('InspectorGateway') },
    { kind: 'begin', actor, label: 'list-problems' },
    { kind: 'end', actor },
    { kind: 'begin', actor, text: 'touch' },
    { kind: 'end', actor, text: 'touch' },
  ];
  const { events } = captured(all.map((event, lamport) => ({ ...event, lamport })));
  expect(events.map(({ kind, text }) => `${kind} ${text}`)).toEqual(['start ', 'begin touch', 'end touch']);
});
