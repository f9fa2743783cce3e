import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Interface } from '../definition/interface.ts';
import { causalOrder } from './causal-order.ts';
import { systemClock } from './clock-option.ts';
import type { TraceEvent } from './system-trace.ts';
import { createTraceMemory, HEAD_BYTES, STAMP_WIDTH_MAX, slotBytes, Word } from './trace-memory.ts';
import { readTrace } from './trace-reader.ts';
import { LOST_TEXT, TEXT_LENGTH_MAX } from './trace-texts.ts';
import { CODES, TraceWriter } from './trace-writer.ts';

const Counter = Interface.of('counter.ts#Counter', ['add', 'get'], []);
const refOf = (name: string | undefined, id: number) => ({ interface: Counter, name, id, cell: undefined }) as never;
const { send, begin, end, stop, timer, fail } = CODES;

function stage(limit: number, names: readonly string[] = ['main', 'n1'], isStamped = false) {
  const clock = isStamped ? systemClock('vector', 0, names) : undefined;
  const memory = createTraceMemory(limit, clock?.width ?? 0, true);
  const writer = new TraceWriter(memory);
  const read = () => readTrace({ memory, node: 1, life: 2, names, clock });
  return { memory, writer, read };
}

describe('trace memory', () => {
  it('returns the recorded events', () => {
    const { writer, read } = stage(10, ['main', 'n1'], true);
    writer.begin(send, 12.5, 7, [7, 0, 3]);
    writer.kind(Counter, 0);
    writer.peer(0);
    writer.actor(Word.Actor, refOf('first', 4));
    writer.actor(Word.Target, refOf(undefined, 5));
    writer.message(1, 1, 7);
    writer.end();
    writer.begin(stop, 13, 8, [8, 1, 4]);
    writer.end();
    expect(read()).toEqual({
      recorded: 2,
      refused: 0,
      events: [
        {
          kind: 'send',
          node: 'n1',
          life: 2,
          at: 12.5,
          lamport: 7,
          stamp: new Map([['n1', 3]]),
          text: 'add',
          peer: 'main',
          actor: { type: 'Counter', name: 'first', id: 4 },
          message: { id: 'n1/7', frame: 'tell', target: { type: 'Counter', id: 5 } },
        },
        {
          kind: 'stop',
          node: 'n1',
          life: 2,
          at: 13,
          lamport: 8,
          text: '',
          stamp: new Map([
            ['main', 1],
            ['n1', 4],
          ]),
        },
      ],
    });
  });

  it('keeps only the most recent events', () => {
    const { writer, read } = stage(16);
    for (let event = 1; event <= 1_000; event++) {
      writer.begin(timer, event, event, []);
      writer.end();
      const { events, recorded } = read();
      expect(recorded).toBe(event);
      expect(events.map(({ lamport }) => lamport)).toEqual(
        Array.from({ length: Math.min(16, event) }, (_, index) => event - Math.min(16, event) + 1 + index),
      );
    }
  });

  it('reads events that share a slot as if each had its own', async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat(99), { minLength: 1, maxLength: 200 }), fc.boolean(), (draws, isStamped) => {
        const [shared, apart] = [stage(16, undefined, isStamped), stage(16, undefined, isStamped)];
        let [lamport, sent, at] = [1, 1, 0];
        const write = ({ writer }: typeof shared, code: number, who: object, kind: number) => {
          writer.begin(code, at, lamport, [lamport, lamport, 5]);
          writer.actor(Word.Actor, who as never);
          writer.kind(Counter, kind);
          writer.message(1, 1, sent);
          writer.end();
        };
        const open = (code: number, who: object, kind: number) => {
          if (!shared.writer.joins(code, kind, 1, who, undefined, at, lamport, sent)) write(shared, code, who, kind);
          write(apart, code, who, kind);
          lamport++;
        };
        const close = (who: object, kind: number) => {
          if (!shared.writer.closes(who, at, lamport)) write(shared, end, who, kind);
          write(apart, end, who, kind);
          lamport++;
        };
        const actors: object[] = [refOf('a', 1), refOf('b', 2)];
        for (const draw of draws) {
          // Mostly repeat the last event to form runs. Occasionally change the event, advance the time or leave a gap.
          const oneIn = (count: number): number => Number(draw % count === 0);
          const [who, kind] = [actors[oneIn(50)] as object, oneIn(31)];
          const code = oneIn(23) ? send : begin;
          at += oneIn(17);
          lamport += oneIn(13);
          sent += oneIn(11);
          open(code, who, kind);
          if (code === begin && !oneIn(19)) close(who, kind);
          sent++;
        }
        expect(shared.read()).toEqual(apart.read());
      }),
    );
  });

  it('returns no more events than the limit, even if a run length is corrupt', () => {
    const { memory, writer, read } = stage(16);
    for (let event = 1; event <= 16; event++) {
      writer.begin(timer, event, event, []);
      writer.end();
    }
    const words = new Int32Array(memory.bytes, HEAD_BYTES);
    for (let slot = 0; slot < 16; slot++) words[(slot * slotBytes(memory)) / 4] = timer | (0xffff << 16);
    expect(read().events).toHaveLength(16);
  });

  it('omits a partly written event', () => {
    const { writer, read } = stage(16);
    for (let event = 1; event <= 40; event++) {
      writer.begin(timer, event, event, []);
      writer.label('whole');
      writer.end();
    }
    writer.begin(fail, 99, 99, []);
    const { events, refused } = read();
    expect(refused).toBe(0);
    expect(events).toHaveLength(16);
    expect(events.every(({ text }) => text === 'whole')).toBe(true);
  });

  it('keeps the strings of the newest events, however many actor names came before', () => {
    const { writer, read } = stage(64);
    for (let event = 1; event <= 20_000; event++) {
      writer.begin(timer, event, event, []);
      writer.actor(Word.Actor, refOf(`session-${event}`, event));
      writer.kind(Counter, 0);
      writer.end();
      if (event % 1_000 !== 0) continue;
      for (const { lamport, actor, text } of read().events)
        expect([actor, text]).toEqual([{ type: 'Counter', name: `session-${lamport}`, id: lamport }, 'add']);
    }
  });

  it('keeps the newest error texts, and replaces overwritten ones with a placeholder', () => {
    const { writer, read } = stage(2_000);
    for (let event = 1; event <= 2_000; event++) {
      writer.begin(fail, 0, event, []);
      writer.actor(Word.Actor, refOf(event === 1 ? 'first' : 'other', event));
      writer.reason(event === 2_000 ? 'x'.repeat(1_000) : `error ${event} ${'y'.repeat(80)}`);
      writer.end();
    }
    const { events, refused } = read();
    expect(refused).toBe(0);
    expect(events[0]).toMatchObject({ actor: { type: 'Counter', name: 'first' }, text: LOST_TEXT });
    expect(events.at(-1)).toMatchObject({ actor: { name: 'other' }, text: 'x'.repeat(TEXT_LENGTH_MAX) });
    for (const { lamport, text } of events.slice(-100, -1)) expect(text).toMatch(`error ${lamport} yyy`);
  });

  it('omits stamps that are too large for a slot', () => {
    const names = Array.from({ length: STAMP_WIDTH_MAX + 1 }, (_, node) => `n${node}`);
    const { writer, read } = stage(10, names, true);
    writer.begin(timer, 0, 1, [1, ...names.map(() => 1)]);
    writer.end();
    const [event] = read().events;
    expect(event).toMatchObject({ kind: 'timer' });
    expect(event?.stamp).toBeUndefined();
  });

  it('rejects a limit that would overflow its offsets, and reports the maximum', () => {
    expect(() => createTraceMemory(1_000_000, STAMP_WIDTH_MAX, false)).toThrow(
      'Expected trace.limit to be at most 515716 where a stamp has 512 numbers, got 1000000.',
    );
  });
});

describe('the merged order of events', () => {
  const event = (
    node: string,
    kind: TraceEvent['kind'],
    lamport: number,
    at: number,
    more: object = {},
  ): TraceEvent => ({
    kind,
    node,
    life: 1,
    at,
    lamport,
    text: '',
    ...more,
  });
  const message = { id: 'a/1', frame: 'tell' as const };
  const names = (lives: Parameters<typeof causalOrder>[0]) =>
    causalOrder(lives).map(({ node, kind }) => `${node} ${kind}`);

  it('follows physical time, except that a receipt never precedes its send', () => {
    const a = { node: 'a', isCut: false, events: [event('a', 'start', 1, 5), event('a', 'send', 2, 9, { message })] };
    const b = {
      node: 'b',
      isCut: false,
      events: [event('b', 'start', 1, 1), event('b', 'receive', 3, 2, { message })],
    };
    expect(names([a, b])).toEqual(['b start', 'a start', 'a send', 'b receive']);
  });

  it('places the first event of a truncated history after all events with a lower Lamport time', () => {
    const a = { node: 'a', isCut: false, events: [event('a', 'start', 1, 5), event('a', 'send', 2, 9, { message })] };
    const b = { node: 'b', isCut: true, events: [event('b', 'timer', 3, 1)] };
    expect(names([a, b])).toEqual(['a start', 'a send', 'b timer']);
  });

  it('places a receipt with no recorded send after all events with a lower Lamport time', () => {
    const a = { node: 'a', isCut: false, events: [event('a', 'start', 1, 5), event('a', 'timer', 2, 9)] };
    const b = {
      node: 'b',
      isCut: false,
      events: [event('b', 'receive', 3, 2, { message }), event('b', 'timer', 4, 3)],
    };
    expect(names([a, b])).toEqual(['a start', 'a timer', 'b receive', 'b timer']);
  });

  it('terminates even if the causes form a cycle', () => {
    const to = { id: 'a/1', frame: 'tell' as const };
    const back = { id: 'b/1', frame: 'tell' as const };
    const ring = (node: string, received: object, sent: object) => ({
      node,
      isCut: false,
      events: [event(node, 'receive', 1, 1, { message: received }), event(node, 'send', 2, 2, { message: sent })],
    });
    expect(names([ring('a', back, to), ring('b', to, back)])).toHaveLength(4);
  });
});
