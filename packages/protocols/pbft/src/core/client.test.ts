import type { Ticks } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { Cluster, requestFrame } from './cluster.fixture.ts';
import { REQUESTS_IN_FLIGHT_MAX } from './messages.ts';
import { SESSION_VERSION } from './sessions.ts';
import { decodeNumber, encodeNumber } from './testing/index.ts';

describe('PbftClient', () => {
  it('executes more operations than fit in its window, in order, with a bounded reply cache', () => {
    const cluster = new Cluster({ authentication: 'mac' });
    const values = Array.from({ length: 3 * REQUESTS_IN_FLIGHT_MAX }, (_, i) => i + 1);
    expect(cluster.client().write(...values)).toEqual(values);
    expect(cluster.node(1).executed.map(({ data }) => decodeNumber(data))).toEqual(values);
    const [session] = cluster.state(1).sessions.get('alice')?.sessions.values() ?? [];
    expect(session?.replies.length).toBeLessThanOrEqual(REQUESTS_IN_FLIGHT_MAX);
  });

  it('keeps the order of submission when an earlier request is lost', () => {
    const cluster = new Cluster();
    const { write, client } = cluster.client();
    write(1);
    cluster.reaches = () => false;
    const lost = write(2);
    cluster.reaches = () => true;
    const later = write(3);
    expect([later, client.deadline]).toEqual([[], 20]);
    cluster.tick(2);
    expect([lost, later, client.deadline]).toEqual([[2], [3], undefined]);
  });

  it('lets several instances share one key', () => {
    const cluster = new Cluster();
    const [first, second] = [cluster.client(), cluster.client()];
    expect([first.write(1), second.write(1), first.write(1)]).toEqual([[1], [2], [3]]);
  });

  it('reports an evicted session once, and continues in a new one', () => {
    const cluster = new Cluster({ sessionsMax: 1 });
    const first = cluster.client();
    expect([first.write(1), cluster.client().write(2)]).toEqual([[1], [2]]);
    expect([first.write(3), first.write(4), cluster.client().write(5)]).toEqual([['session-expired'], [3], [4]]);
  });

  it('reports once that the group was created again, and continues in a new session', () => {
    const cluster = new Cluster();
    const { client, write } = cluster.client();
    write(1, 2);
    for (const [position, { records }] of cluster.nodes.entries()) {
      records.length = 0;
      cluster.restart(position);
    }
    const outcomes: unknown[] = [];
    client.submit(cluster.now, encodeNumber(3), (outcome) => outcomes.push(outcome));
    cluster.tick(10);
    expect(outcomes).toEqual([{ kind: 'session-expired', isGroupReplaced: true }]);
    expect(write(4)).toEqual([1]);
  });

  it('keeps its session if one replica has lost it and another lags', () => {
    const cluster = new Cluster();
    const { write } = cluster.client();
    cluster.delivers = ({ to }) => to !== 3;
    write(1);
    cluster.delivers = () => false;
    cluster.node(2).records.length = 0;
    cluster.restart(2);
    const second = write(2);
    cluster.tick(10);
    expect([second, cluster.each('index')]).toEqual([[], [1, 1, 0, 0]]);
    cluster.delivers = () => true;
    cluster.tick(60);
    expect(second).toEqual([2]);
  });

  it('repeats an ordered query only once when two instances evict each other', () => {
    const cluster = new Cluster({ sessionsMax: 1 });
    const outcomes: string[] = [];
    for (const { client } of [cluster.client(), cluster.client()])
      client.readInOrder(cluster.now, encodeNumber(0), ({ kind }) => outcomes.push(kind));
    cluster.tick(4);
    expect(outcomes).toHaveLength(2);
  });

  it('never has a request of an evicted session executed again, even if the primary orders it', () => {
    const cluster = new Cluster({ sessionsMax: 1 });
    cluster.submit(requestFrame());
    cluster.submit(requestFrame({ instance: 'other' }));
    for (const to of [1, 2, 3]) cluster.inject(0, to, cluster.prePrepare(3, [requestFrame()]).frame);
    expect(cluster.state(1)).toMatchObject({ lastExecuted: 3, index: 2 });
  });

  it('cancels a queued operation, and completes a sent one without its callback', () => {
    const cluster = new Cluster();
    const { client, write } = cluster.client();
    const outcomes: unknown[] = [];
    const submit = () => client.submit(cluster.now, encodeNumber(1), (outcome) => outcomes.push(outcome));
    expect([client.cancel(submit()), write(2)]).toEqual([true, [1]]);
    expect([client.cancel(submit()), write(3), outcomes]).toEqual([false, [3], []]);
  });

  it('does not let a read overtake a cancelled operation', () => {
    const cluster = new Cluster();
    const { client, write, read } = cluster.client();
    write(1);
    cluster.reaches = () => false;
    client.cancel(client.submit(cluster.now, encodeNumber(2), () => {}));
    cluster.reaches = () => true;
    const answers = read();
    cluster.tick(2);
    expect(answers).toEqual([2]);
  });

  it('gets an answer to an ordered query that a checkpoint covers', () => {
    const cluster = new Cluster({ checkpointInterval: 2 });
    const query = requestFrame({ mode: 'query', timestamp: 1 });
    cluster.submit(requestFrame({ mode: 'open', operation: Uint8Array.of(SESSION_VERSION) }));
    const replies = cluster.submit(query);
    for (const i of cluster.nodes.keys()) cluster.restart(i);
    expect(cluster.state(0).sessions.get('bob')?.sessions.get('0/raw')?.replies[1]?.result).toBeNull();
    expect([replies.length, cluster.submit(query)]).toEqual([4, replies]);
  });

  it.each([true, false])('continues after it withdraws a query (already ordered: %s)', (isOrdered) => {
    const cluster = new Cluster();
    const { client, write } = cluster.client();
    const [query, outcomes] = [encodeNumber(0), [] as unknown[]];
    write(1);
    cluster.reaches = () => isOrdered;
    client.readInOrder(cluster.now, query, (outcome) => outcomes.push(outcome));
    cluster.reaches = () => true;
    client.withdraw(cluster.now, query);
    expect([write(2), outcomes, client.deadline]).toEqual([[2], [], undefined]);
  });

  it('frees its session when it closes, so that clients that come and go evict no other', () => {
    const cluster = new Cluster({ authentication: 'mac', sessionsMax: 100 });
    const idle = cluster.client();
    idle.write(0);
    for (let each = 0; each < 120; each++) {
      const { client, write } = cluster.client();
      expect(write(each)).toEqual([each + 2]);
      client.close();
      cluster.settle();
    }
    expect([idle.write(0), cluster.state(1).sessions.get('alice')?.sessions.size]).toEqual([[122], 1 + 120 - 65]);
  });

  it('rejects an oversized operation with TROUPE_PBFT_REQUEST_TOO_LARGE', () => {
    const { client } = new Cluster().client({ requestBytesMax: 8 });
    expect(() => client.submit(0 as Ticks, new Uint8Array(9), () => {})).toThrow(
      expect.objectContaining({ code: 'TROUPE_PBFT_REQUEST_TOO_LARGE', data: { bytes: 9, limit: 8 } }),
    );
    expect(client.deadline).toBeUndefined();
  });
});
