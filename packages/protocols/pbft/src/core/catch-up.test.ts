import { describe, expect, it } from 'vitest';
import { Cluster, nameOf, requestFrame, type Sent } from './cluster.fixture.ts';

/** Replica 3 has missed 30 writes. It receives one chunk per period, and the group takes a checkpoint in each period. */
function lagging(isDelayed: (sent: Sent) => boolean = () => true) {
  const cluster = new Cluster({ authentication: 'mac', chunkBytes: 8 });
  const { write } = cluster.client();
  cluster.node(3).isUp = false;
  for (let value = 0; value < 30; value++) write(value);
  const chunks: Sent[] = [];
  cluster.delivers = (sent) => {
    if (sent.message.kind === 'state' && isDelayed(sent)) chunks.push(sent);
    return sent.message.kind !== 'state';
  };
  cluster.restart(3);
  const run = (periods: number): void => {
    for (let period = 0; period < periods; period++) {
      for (let value = 0; value < 4; value++) write(value);
      for (const { from, frame } of chunks.splice(0)) cluster.inject(from, 3, frame);
      cluster.tick();
    }
  };
  const transfers = () => cluster.node(3).indications.filter(({ kind }) => kind === 'state-transferred').length;
  return { cluster, run, write, transfers };
}

describe('a replica that is behind', () => {
  it('catches up with one transfer while writes continue, and its peers then free what they kept', () => {
    const { cluster, run, transfers } = lagging();
    run(6);
    expect([cluster.each('mode')[3], cluster.state(1).retention.batches.size > 0]).toEqual(['state-transfer', true]);
    run(14);
    expect([cluster.each('index'), transfers()]).toEqual([[110, 110, 110, 110], 1]);
    cluster.tick(52);
    expect(cluster.state(1).retention).toEqual({
      receivers: new Map(),
      batches: new Map(),
      certificates: new Map(),
      bytes: 0,
    });
  });

  it.each([
    [true, [1, 2]],
    [false, [1, 2]],
    [false, [1]],
  ])('helps to replace a failed primary (caught up: %s) after the restart of %j', (catchesUp, restarted) => {
    const cluster = new Cluster();
    const { write } = cluster.client();
    cluster.node(3).isUp = false;
    for (let count = 0; count < 5; count++) write(1);
    cluster.node(0).isUp = catchesUp;
    if (catchesUp) {
      cluster.restart(3);
      cluster.tick(20);
    }
    cluster.node(0).isUp = false;
    for (const position of catchesUp ? restarted : [...restarted, 3]) cluster.restart(position);
    const results = write(1);
    cluster.tick(60);
    expect(results).toEqual([6]);
  });

  it('resumes from another source with the chunks that it has', () => {
    let silent: string | undefined;
    const { cluster, run, transfers } = lagging(({ from }) => nameOf(from) !== silent);
    run(4);
    const { source, chunks = 0 } = cluster.state(3).transfer ?? {};
    silent = source;
    const before = cluster.sentOf('fetch-state').length;
    run(28);
    const fetched = cluster
      .sentOf('fetch-state')
      .slice(before)
      .map(({ chunk }) => chunk);
    expect([chunks > 0, Math.min(...fetched) >= chunks]).toEqual([true, true]);
    expect([cluster.each('index')[3], transfers()]).toEqual([158, 1]);
  });

  it('lets only its source restart the transfer, and only once', () => {
    const { cluster, run, write } = lagging();
    run(4);
    const offer = (from: number): boolean => {
      for (let value = 0; value < 4; value++) write(value);
      const { frames, sequence } = cluster.state(1).durable.stable;
      cluster.inject(from, 3, { kind: 'stable', certificate: frames });
      return cluster.state(3).transfer?.sequence === sequence;
    };
    Object.assign(cluster.state(3).transfer ?? {}, { source: nameOf(0), isRedirected: false });
    expect([offer(2), offer(0), offer(0)]).toEqual([false, true, false]);
  });
});

describe('a large request', () => {
  const operation = new Uint8Array(20_000);

  it('is resent with backoff by the client, the backups and the primary', () => {
    const cluster = new Cluster({ viewChangeTicks: 10_000 as never });
    const { client, write } = cluster.client();
    write(1);
    let copies = 0;
    cluster.reaches = () => ++copies > 0;
    cluster.delivers = ({ message }) => message.kind !== 'pre-prepare';
    const outcomes: string[] = [];
    for (let each = 0; each < 8; each++) client.submit(cluster.now, operation, ({ kind }) => outcomes.push(kind));
    cluster.tick(40);
    const large = Map.groupBy(
      cluster.sent.filter(({ frame }) => frame.length > operation.length),
      ({ message }) => message.kind,
    );
    // Only the first four fit in the client's budget. Two batches go to three backups, which forward one request.
    expect([copies, large.get('pre-prepare')?.length, large.get('forward')?.length]).toEqual([
      4 * (8 + 4 * 3),
      6 * 5,
      3 * 3,
    ]);
    cluster.delivers = () => true;
    cluster.tick(80);
    expect(outcomes).toEqual(Array(8).fill('result'));
  });

  it('is relayed when only a backup receives it', () => {
    const cluster = new Cluster();
    cluster.submit(requestFrame({ operation }), [2]);
    cluster.tick(8);
    expect([cluster.each('index'), cluster.each('view')]).toEqual([Array(4).fill(1), Array(4).fill(0)]);
  });
});
