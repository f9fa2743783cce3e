/**
 * A peer that sends endless requests and never reads replies must use only bounded memory. The excess is rejected or
 * counted.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { defineActor, defineTopic, FrameType } from '@troupe/actors';
import { Streams } from '@troupe/actors/host';
import { describe, expect, it } from 'vitest';
import { DATA, HostileNode, Stage } from './hostile-node.fixture.ts';

/** These match the limits in `control.ts`, `node-quota.ts` and `outbound-lane.ts`. */
const REQUESTS_OPEN_MAX = 65_536;
const QUOTA = 262_144;
const REPLIES_WAITING_MAX = 65_536;

const Full = defineActor(import.meta, 'Full', {
  init: () => ({}),
  mailbox: { capacity: 1 },
  on: {
    tell: () => {},
    hang: () => new Promise<never>(() => {}),
    async *flood() {
      for (let n = 0; ; n++) yield n;
    },
  },
});

async function say(other: HostileNode, times: number, message: (i: number) => object): Promise<void> {
  for (let i = 0; i < times; i++) {
    await other.say(1, { type: FrameType.Control, payload: message(i) });
    if (i % 1_024 === 0) {
      other.publish();
      await nextTurn();
    }
  }
  await other.isRead();
}

/** Returns what the peer has received so far, except the `recovered` notice. */
function told(other: HostileNode): unknown[] {
  other.drain();
  // The peer has its own doorbells, so reading does not wake the kernel. Publishing does.
  other.publish();
  return other.heard
    .map(({ payload }) => payload)
    .filter((payload) => (payload as { op?: string } | undefined)?.op !== 'recovered');
}

const opOf = (message: unknown): unknown => (message as { op?: string } | undefined)?.op;

/** Opens an infinite stream for the peer without granting any credit. */
async function openStream(stage: Stage, other: HostileNode): Promise<void> {
  const full = await stage.system.spawn(Full, undefined, { node: 'main' });
  await other.say(DATA, { type: FrameType.Ask, kind: 2, target: stage.idOf(full as never), correlation: 1 });
  await other.isRead();
}

describe('with a peer that sends endless requests, a node', { timeout: 60_000 }, () => {
  it('limits the open requests and rejects the next one', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const full = await stage.system.spawn(Full, undefined, { node: 'main', shutdown: 10 });
    full.tell.hang();
    await nextTurn();
    full.tell.tell();
    const id = stage.idOf(full as never);
    await say(other, REQUESTS_OPEN_MAX, (i) => ({ op: 'room', id, hasBarrier: false, wait: i, request: i + 1 }));
    expect(told(other)).toEqual([]);
    await other.control({ op: 'room', id, hasBarrier: false, wait: REQUESTS_OPEN_MAX, request: REQUESTS_OPEN_MAX + 1 });
    expect(await other.answerTo(REQUESTS_OPEN_MAX + 1)).toMatchObject({ error: { code: 'TROUPE_NODE_BUSY' } });
    // All pending requests are answered eventually, and new ones are accepted again.
    await expect(stage.system.stop(full)).rejects.toMatchObject({ code: 'TROUPE_MESSAGES_DISCARDED' });
    await stage.until('all to be answered', () => told(other).length > REQUESTS_OPEN_MAX);
    await other.control({ op: 'name-find', name: 'nobody', request: REQUESTS_OPEN_MAX + 2 });
    expect(await other.answerTo(REQUESTS_OPEN_MAX + 2)).not.toHaveProperty('error');
    expect(stage.thrown).toEqual([]);
  });

  it('rejects a slow operation that has no request id', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const full = await stage.system.spawn(Full, undefined, { node: 'main', shutdown: 10 });
    full.tell.hang();
    await nextTurn();
    full.tell.tell();
    const id = stage.idOf(full as never);
    await other.control({ op: 'room', id, hasBarrier: false, wait: 1 });
    await other.control({ op: 'stop', id });
    await other.control({ op: 'name-claim', name: 'mine', supervisor: 1 });
    await other.isRead();
    expect(stage.counters.framesRefused).toBe(3);
    expect(
      (full as unknown as { readonly cell: { readonly cold?: { readonly room?: unknown } } }).cell.cold?.room,
    ).toBeUndefined();
    await stage.system.drain(0);
  });

  it('limits the monitors, and reports the reason to the next watcher', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const id = stage.idOf((await stage.system.spawn(Full, undefined, { node: 'main' })) as never);
    await say(other, QUOTA, (i) => ({ op: 'monitor', watcher: i + 1, id }));
    expect(told(other)).toEqual([]);
    await other.control({ op: 'monitor', watcher: QUOTA + 1, id });
    await stage.until('the refusal', () => told(other).length > 0);
    const refusal = { op: 'down', watcher: QUOTA + 1, reason: { error: { code: 'TROUPE_NODE_BUSY' } } };
    expect(told(other)).toMatchObject([refusal]);
    await other.control({ op: 'demonitor', watcher: 1, id });
    await other.control({ op: 'monitor', watcher: QUOTA + 2, id });
    await other.isRead();
    expect(told(other)).toHaveLength(1);
  });

  it('limits the signals queued for a peer that does not read, and counts those it drops', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    // The ring holds a few thousand more.
    await say(other, 2 * REPLIES_WAITING_MAX, (i) => ({ op: 'name-find', name: 'nobody', request: i + 1 }));
    await stage.until('the first drops', () => stage.counters.repliesDropped > 0);
    const dropped = stage.counters.repliesDropped;
    // This node's own requests to the peer are rejected locally.
    const ref = stage.kernel.refs.known(1, 7);
    await expect(stage.kernel.control.call(1, { op: 'describe-wait', id: ref.id })).rejects.toMatchObject({
      code: 'TROUPE_NODE_BUSY',
    });
    // A handler's reply is still queued, because replies are bounded by the peer's own asks.
    const full = await stage.system.spawn(Full, undefined, { node: 'main' });
    await other.say(DATA, { type: FrameType.Ask, kind: 0, target: stage.idOf(full as never), correlation: 3 });
    await other.isRead();
    expect(stage.counters).toMatchObject({ failed: 0, repliesDropped: dropped });
    // Once the peer reads, it is served again.
    await stage.until('all that waited', () => {
      return told(other).length + stage.counters.repliesDropped >= 2 * REPLIES_WAITING_MAX;
    });
    expect(other.heard).toContainEqual({ type: FrameType.Reply, correlation: 3, payload: undefined });
    await other.control({ op: 'name-find', name: 'nobody', request: 7_000_000 });
    expect(await other.answerTo(7_000_000)).not.toHaveProperty('error');
    expect(stage.thrown).toEqual([]);
  });

  it('never drops termination signals, of which one turn can produce one per actor', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const actor = await stage.system.spawn(Full, undefined, { node: 'main' });
    const id = stage.idOf(actor as never);
    await say(other, 2 * REPLIES_WAITING_MAX, (i) => ({ op: 'monitor', watcher: i + 1, id }));
    await stage.system.stop(actor);
    await other.control({ op: 'name-find', name: 'nobody', request: 1 });
    await other.isRead();
    expect(stage.counters.repliesDropped).toBe(0);
    await stage.until('the ends and the answer', () => told(other).length > 2 * REPLIES_WAITING_MAX);
    expect(told(other).filter((message) => opOf(message) !== 'down')).toMatchObject([{ request: 1 }]);
  });

  it('rejects published messages at their own limit, and drops neither them nor replies', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const news = defineTopic<number>('news');
    let published = 0;
    expect(() => {
      for (; published < 2 ** 20; published++) stage.system.publish(news, published);
    }).toThrow(expect.objectContaining({ code: 'TROUPE_MAILBOX_FULL' }));
    await other.control({ op: 'name-find', name: 'nobody', request: 1 });
    const received = (op: string): unknown[] => told(other).filter((message) => opOf(message) === op);
    await stage.until('all of them', () => received('answer').length > 0 && received('publish').length >= published);
    expect(received('publish')).toHaveLength(published);
    expect(stage.counters.repliesDropped).toBe(0);
  });

  it('keeps streams running behind a flood of published messages', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    await openStream(stage, other);
    const news = defineTopic<number>('news');
    for (let number = 0; number < REPLIES_WAITING_MAX; number++) stage.system.publish(news, number);
    await other.control({ op: 'stream-credit', stream: 1, credit: 1 });
    await other.isRead();
    for (let turn = 0; turn < 10; turn++) await nextTurn();
    const item = (): unknown => told(other).find((message) => opOf(message) === 'stream-item');
    await stage.until('the item', () => item() !== undefined);
    expect(item()).toMatchObject({ value: 0 });
  });

  it('ends a stream with an error instead of dropping its items, and its actor keeps running', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    await openStream(stage, other);
    await other.control({ op: 'stream-credit', stream: 1, credit: 2 * REPLIES_WAITING_MAX });
    await stage.until('the end', () => stage.kernel.use(Streams).source(1, 1) === undefined);
    await stage.until('to be told', () => (told(other).at(-1) as { op?: string } | undefined)?.op === 'stream-end');
    expect(told(other).at(-1)).toMatchObject({ stream: 1, error: { code: 'TROUPE_NODE_BUSY' } });
    expect(stage.counters).toMatchObject({ failed: 0, repliesDropped: 0 });
  });
});
