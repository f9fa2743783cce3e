import { describe, expect, it } from 'vitest';
import { layOut } from './layout.ts';
import { to, traceOf } from './trace.fixture.ts';

const all = { eventsMax: 1_000 };

describe('the layout of a space-time diagram', () => {
  it('gives each node a lane in natural order, including one that only receives', () => {
    const { lanes } = layOut(traceOf(['n10', {}], ['n2', {}], ['n1', { sent: [to('n3', 0)] }]), all);
    expect(lanes).toEqual(['n1', 'n2', 'n3', 'n10']);
  });

  it('gives each event a row, and puts starts without output in one row', () => {
    const { moments, rows } = layOut(traceOf(['n1', { kind: 'start' }], ['n2', { kind: 'start' }], ['n1', {}]), all);
    expect(moments.map(({ row, lane }) => [row, lane])).toEqual([
      [0, 0],
      [0, 1],
      [1, 0],
    ]);
    expect(rows).toBe(2);
  });

  it('connects each send to its receipt, even if messages are reordered', () => {
    const trace = traceOf(
      ['n1', { sent: [to('n2', 7, { text: 'first' }), to('n2', 8, { text: 'second' })] }],
      ['n2', { kind: 'deliver', received: 8, from: 'n1' }],
      ['n2', { kind: 'deliver', received: 7, from: 'n1' }],
    );
    expect(layOut(trace, all).arrows).toEqual([
      { id: 7, text: 'first', fate: 'received', from: 0, to: 2, fromLane: 0, toLane: 1 },
      { id: 8, text: 'second', fate: 'received', from: 0, to: 1, fromLane: 0, toLane: 1 },
    ]);
  });

  it('marks messages as lost, in flight or missed', () => {
    const trace = traceOf(
      ['n1', { sent: [to('n2', 0, { fate: 'lost' }), to('n2', 1), to('n2', 2)] }],
      ['n2', { kind: 'deliver', received: 2, missed: true }],
    );
    expect(layOut(trace, all).arrows.map(({ fate, to }) => [fate, to])).toEqual([
      ['lost', undefined],
      ['in flight', undefined],
      ['missed', 1],
    ]);
  });

  it('keeps the end of a long trace, counts omitted events, and draws the messages they sent', () => {
    const trace = traceOf(
      ['n1', {}],
      ['n1', { sent: [to('n2', 5)], fields: { x: '1' } }],
      ['n1', { fields: { x: '2' } }],
      ['n2', { kind: 'deliver', received: 5, from: 'n1' }],
    );
    const { leftOut, moments, arrows } = layOut(trace, { eventsMax: 2 });
    expect(leftOut).toBe(2);
    expect(moments.map(({ event }) => event.index)).toEqual([2, 3]);
    expect(moments[0]?.changes).toEqual([{ name: 'x', before: '1', after: '2' }]);
    expect(arrows).toEqual([
      { id: 5, text: 'event 3', fate: 'received', from: undefined, to: 1, fromLane: 0, toLane: 1 },
    ]);
  });

  it('keeps the beginning of a long wait without repeats, and counts the repeats', () => {
    const beat = { text: 'beat', sent: [to('n2', 9)] };
    const trace = traceOf(
      ['n1', { text: 'begins' }],
      ['n1', beat],
      ['n1', { text: 'beat', sent: [to('n2', 10)] }],
      ['n1', { text: 'beat', sent: [to('n2', 11)] }],
      ['n2', { kind: 'deliver', received: 10, from: 'n1', text: 'beat' }],
      ['n1', { text: 'gives up' }],
      ['n1', { text: 'ends' }],
    );
    const { leftOut, repeats, leftOutAfter, moments, arrows } = layOut(trace, { eventsMax: 5, shown: 'beginning' });
    expect(moments.map(({ event }) => event.index)).toEqual([0, 1, 2, 4, 5]);
    expect({ leftOut, repeats, leftOutAfter }).toEqual({ leftOut: 0, repeats: 1, leftOutAfter: 1 });
    expect(arrows.map(({ id, fate, to: end }) => [id, fate, end])).toEqual([
      [9, 'in flight', undefined],
      [10, 'received', 3],
    ]);
    const whole = layOut(trace, { eventsMax: 7, shown: 'beginning' });
    expect([whole.moments.length, whole.repeats]).toEqual([7, 0]);
  });

  it('counts the events that the trace itself dropped', () => {
    const trace = traceOf(['n1', { index: 40 }], ['n1', { index: 41 }]);
    expect(layOut(trace, { eventsMax: 1 }).leftOut).toBe(41);
  });

  it('marks downtimes, including those that began before the first event shown', () => {
    const trace = traceOf(
      ['n1', { life: 'crash' }],
      ['n2', { life: 'crash' }],
      ['n1', { life: 'restart' }],
      ['n2', {}],
    );
    expect(layOut(trace, all).downtimes).toEqual([
      { lane: 0, from: 0, to: 2 },
      { lane: 1, from: 1, to: undefined },
    ]);
    expect(layOut(trace, { eventsMax: 2 }).downtimes).toEqual([
      { lane: 0, from: 0, to: 0 },
      { lane: 1, from: 0, to: undefined },
    ]);
  });

  it('omits client events and keeps partitions', () => {
    const trace = traceOf([undefined, { kind: 'client' }], [undefined, { kind: 'fault', text: 'split' }], ['n1', {}]);
    expect(layOut(trace, all).moments.map(({ event }) => event.text)).toEqual(['split', 'event 2']);
  });

  it('omits idle nodes in a large group', () => {
    const starts = (count: number) =>
      Array.from({ length: count }, (_, index) => [`n${index + 1}`, { kind: 'start' }] as const);
    const sends = ['n2', { sent: [to('n7', 0)] }] as const;
    expect(layOut(traceOf(...starts(8), sends), all)).toMatchObject({ idle: 0, lanes: { length: 8 } });
    expect(layOut(traceOf(...starts(60), sends), all)).toMatchObject({ idle: 58, lanes: ['n2', 'n7'], leftOut: 0 });
    expect(layOut(traceOf(...starts(60)), all)).toMatchObject({ idle: 0, lanes: { length: 60 } });
  });

  it('lays out an empty trace', () => {
    expect(layOut([], all)).toMatchObject({ lanes: [], rows: 0, moments: [], arrows: [], leftOut: 0 });
  });
});
