import type { SystemTrace, TraceEvent } from '@troupe/actors';
import { expect, it } from 'vitest';
import { Collector } from './collector.ts';

const actor = { type: 'Box', id: 1 };
const lives = ['n1', 'n2', 'n3'].map((node) => ({ node, life: 1, recorded: 0, dropped: 0, refused: 0 }));

function captured(events: Partial<TraceEvent>[]) {
  const base = { kind: 'timer', node: 'n1', life: 1, at: 0, lamport: 0, text: '' } as const;
  const trace: SystemTrace = { lives, events: events.map((event) => ({ ...base, ...event })) };
  const collector = new Collector({ lives, events: [] }, () => true);
  collector.add(trace);
  return collector.finish();
}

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
