import type { SystemTrace, TraceEvent } from '@troupe/actors';
import { describe, expect, it } from 'vitest';
import { liveStory } from './live-story.ts';
import { drawAsHtml } from './page.ts';
import { drawForTerminal } from './terminal.ts';

const counter = { type: 'Counter', id: 3 };
const asker = { type: 'Asker', name: 'asker', id: 1 };

function traceOf(nodes: readonly string[], events: readonly Partial<TraceEvent>[]): SystemTrace {
  return {
    lives: nodes.map((node) => ({ node, life: 1, recorded: 50, dropped: 0, refused: 0 })),
    events: events.map((event, index) => ({
      kind: 'send',
      node: 'n1',
      life: 1,
      at: 1_000 + index / 10,
      lamport: index,
      text: '',
      ...event,
    })),
  };
}

const add = { id: 'n1/1', frame: 'tell', target: counter } as const;
const told: readonly Partial<TraceEvent>[] = [
  { kind: 'begin', node: 'n1', actor: asker, text: 'go' },
  { kind: 'send', node: 'n1', actor: asker, peer: 'n2', text: 'add', message: add },
  { kind: 'end', node: 'n1', actor: asker, text: 'go' },
  { kind: 'receive', node: 'n2', peer: 'n1', text: 'add', message: add },
  { kind: 'begin', node: 'n2', actor: counter, text: 'add', message: add },
  { kind: 'fail', node: 'n2', actor: counter, text: 'add: it broke' },
  { kind: 'end', node: 'n2', actor: counter, text: 'add', message: add },
];

describe('liveStory', () => {
  it('puts uninterrupted work on a node in one row', () => {
    const { events, unit } = liveStory(traceOf(['n1', 'n2'], told));
    expect(unit).toBe('ms');
    expect(events).toMatchObject([
      { node: 'n1', at: 0, text: 'asker: go', sent: [{ to: 'n2', text: 'tell add to Counter#3', id: 0 }] },
      { node: 'n2', at: 0.3, kind: 'deliver', text: 'tell add to Counter#3', received: 0, from: 'n1' },
    ]);
    expect(events[1]?.told).toEqual(['Counter#3 fails: add: it broke']);
  });

  it('can give each actor a lane, with messages ending where their handler begins', () => {
    const { events } = liveStory(traceOf(['n1', 'n2'], told), { lanes: 'actors' });
    expect(events).toMatchObject([
      { node: 'n1/asker', text: 'go', sent: [{ to: 'n2/Counter#3', text: 'tell add' }] },
      {
        node: 'n2/Counter#3',
        kind: 'deliver',
        text: 'add',
        received: 0,
        from: 'n1/asker',
        told: ['Counter#3 fails: add: it broke'],
      },
    ]);
  });

  it('does not join events that other events on the node separate', () => {
    const other: Partial<TraceEvent> = { kind: 'begin', node: 'n1', actor: counter, text: 'add' };
    const [begin, send, end] = told as [Partial<TraceEvent>, Partial<TraceEvent>, Partial<TraceEvent>];
    const { events } = liveStory(traceOf(['n1', 'n2'], [begin, other, { ...other, kind: 'end' }, send, end]));
    expect(events.map(({ text, sent }) => [text, sent.length])).toEqual([
      ['asker: go', 0],
      ['Counter#3: add', 0],
      ['asker: sends', 1],
    ]);
  });

  it.each([undefined, asker])('keeps the time of each send by %j', (actor) => {
    const sends = [0, 200, 400].map((at) => ({
      at,
      peer: 'n2',
      message: { ...add, id: `n1/${at}` },
      ...(actor && { actor }),
    }));
    const { events } = liveStory(traceOf(['n1', 'n2'], sends));
    expect(events.map(({ at, sent }) => `${sent.length} at ${at}`)).toEqual(['1 at 0', '1 at 200', '1 at 400']);
  });

  it.each([
    [undefined, 'n1'],
    [asker, 'n1/asker'],
  ])('ends a reply to %j on the lane %s', (actor, lane) => {
    const message = { id: 'n2/1', frame: 'reply' } as const;
    const trace = traceOf(
      ['n1', 'n2'],
      [
        { node: 'n2', actor: counter, peer: 'n1', message },
        { kind: 'receive', peer: 'n2', message, ...(actor && { actor }) },
      ],
    );
    const story = liveStory(trace, { lanes: 'actors' });
    expect(story.events).toMatchObject([{ sent: [{ id: 0, to: lane }] }, { node: lane, received: 0 }]);
    expect(drawAsHtml(story)).toContain('2 lanes · 2 events · 1 message');
  });

  describe('across the restart of a node', () => {
    const send = (id: string): Partial<TraceEvent> => ({ peer: 'n2', text: 'add', message: { ...add, id } });
    const trace = traceOf(
      ['n1', 'n2'],
      [
        send('queued'),
        { kind: 'receive', node: 'n2', peer: 'n1', message: { ...add, id: 'queued' } },
        send('unread'),
        { kind: 'crash', node: 'n2' },
        send('postponed'),
        { kind: 'start', node: 'n2', life: 2 },
        { kind: 'receive', node: 'n2', life: 2, peer: 'n1', message: { id: 'postponed', frame: 'tell' } },
        send('last'),
      ],
    );
    const fatesIn = (html: string) => [...html.matchAll(/class="arrow (\S+)/g)].map(([, fate]) => fate);

    it.each(['nodes', 'actors'] as const)('draws the fate of each message in the lanes of %s', (lanes) => {
      expect(fatesIn(drawAsHtml(liveStory(trace, { lanes })))).toEqual(['lost', 'lost', 'received', 'in-flight']);
    });

    it.each([
      [
        'was handled before the crash',
        [
          { kind: 'begin', node: 'n2', message: add },
          { kind: 'crash', node: 'n2' },
        ],
      ],
      ['waits in the mailbox of a running node', []],
    ] as const)('draws a message as received that %s', (_, later) => {
      const events = [send(add.id), { kind: 'receive', node: 'n2', peer: 'n1', message: add } as const, ...later];
      expect(fatesIn(drawAsHtml(liveStory(traceOf(['n1', 'n2'], events))))).toEqual(['received']);
    });

    it('does not call a message lost whose receipt may have been overwritten', () => {
      const lives = trace.lives.map((life) => ({ ...life, dropped: life.node === 'n2' ? 9 : 0 }));
      const events = trace.events.filter((_, index) => index !== 1 && index !== 2).slice(0, 2);
      expect(fatesIn(drawAsHtml(liveStory({ lives, events })))).toEqual(['in-flight']);
    });
  });

  it('omits housekeeping messages by default', () => {
    const claim: Partial<TraceEvent> = {
      node: 'n1',
      peer: 'n2',
      text: 'name-claim',
      message: { id: 'n1/2', frame: 'control' },
    };
    const receipt: Partial<TraceEvent> = { ...claim, kind: 'receive', node: 'n2', peer: 'n1', text: '' };
    expect(liveStory(traceOf(['n1', 'n2'], [claim, receipt])).events).toEqual([]);
    const { events } = liveStory(traceOf(['n1', 'n2'], [claim, receipt]), { housekeeping: true });
    expect(events).toMatchObject([{ sent: [{ text: 'name-claim' }] }, { kind: 'deliver', text: 'name-claim' }]);
  });

  it('draws a message with one end missing as an open arrow', () => {
    const [, send, , receive] = told as readonly Partial<TraceEvent>[];
    const lost = liveStory(traceOf(['n1', 'n2'], [{ ...send }]));
    expect(drawForTerminal(lost)).toContain('◌');
    const found = liveStory(
      traceOf(['n1', 'n2'], [{ ...receive }, { kind: 'timer', node: 'n1', actor: asker, text: 'x' }]),
    );
    expect(found.events).toMatchObject([{ kind: 'deliver', received: 0, from: 'n1' }, { kind: 'timeout' }]);
    expect(drawForTerminal(found)).toContain('▶');
  });
});
