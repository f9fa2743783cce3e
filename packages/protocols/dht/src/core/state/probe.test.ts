import { nodeId } from '@troupe/protocol';
import { expect, it } from 'vitest';
import { Cluster } from '../cluster.fixture.ts';
import type { Operation } from '../data/operations.ts';

const VALUE = 'v'.repeat(10_000);
const put = (key: string): Operation => ({ kind: 'put', key, value: VALUE, w: 2 });

function pair(): Cluster {
  const settings = { timeoutTicks: 2_000, chunkBytes: 1_000 };
  return new Cluster({ members: 2, record: true, layout: { n: 2, conflicts: 'siblings' }, settings });
}

/** Counts the messages of a kind that n2 has received from n1. */
function received({ network }: Cluster, kind: string): number {
  const { events = [] } = network.runs[1] ?? {};
  return events.filter((event) => event.kind === 'message' && event.from === 'n1' && event.message.body.kind === kind)
    .length;
}

/** Drops the answers of n2 for a while. Until then, n1 cannot tell that from a slow link. */
function expectOneCopy(cluster: Cluster, kind: string, delay: number): void {
  const { network } = cluster;
  let before = 0;
  network.after(delay, () => {
    before = received(cluster, kind);
    network.connected = (from) => from !== 'n2';
  });
  network.after(500, () => {
    expect(received(cluster, kind) - before).toBe(1);
    network.connected = () => true;
  });
}

it.each([
  ['write', put('other'), { kind: 'written' }],
  ['read', { kind: 'get', key: 'key', r: 2 }, { values: [VALUE] }],
] as const)('repeats a large %s only when the replica answers again', (kind, operation, result) => {
  expect.assertions(2);
  const cluster = pair();
  cluster.one('n1', put('key'));
  expectOneCopy(cluster, kind, 0);
  expect(cluster.one('n1', operation)).toMatchObject(result);
});

it('repeats a pull of large values only when the source answers again', () => {
  expect.assertions(2);
  const cluster = pair();
  cluster.network.crash(nodeId('n1'));
  for (let key = 0; key < 20; key++) cluster.one('n2', { kind: 'put', key: `${key}`, value: VALUE, w: 1 });
  cluster.run(5);
  cluster.network.restart(nodeId('n1'));
  expectOneCopy(cluster, 'pull', 20);
  expect(cluster.ask('n1', { kind: 'repair' })).toMatchObject({ behind: 20, unreachable: [] });
});
