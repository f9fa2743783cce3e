import { describe, expect, it } from 'vitest';
import { makeBatch, parseBatch } from './batch.ts';
import { Cluster, type ClusterOptions, nameOf } from './cluster.fixture.ts';
import { PBFT_DEFAULTS } from './options.ts';
import { standInCryptography } from './testing/index.ts';

const K = PBFT_DEFAULTS.checkpointInterval;
const LARGE = 500_000;
const all = <T>(value: T): T[] => Array(4).fill(value);

/** Returns a group that has just taken its first checkpoint, and a function that writes until a sequence number. */
function group(options: ClusterOptions = {}) {
  const cluster = new Cluster({ stateBytes: LARGE, authentication: 'mac', ...options });
  const { client, write } = cluster.client();
  const writeUntil = (sequence: number, bytes = 1): void => {
    while (cluster.state(1).lastExecuted < sequence) {
      const before = cluster.state(1).lastExecuted;
      client.submit(cluster.now, new Uint8Array(bytes), () => {});
      cluster.settle();
      expect(cluster.state(1).lastExecuted).toBeGreaterThan(before);
    }
  };
  const checkpoints = (position = 1): number[] =>
    cluster.node(position).indications.flatMap((each) => (each.kind === 'checkpoint-stable' ? each.sequence : []));
  writeUntil(K);
  return { cluster, write, writeUntil, checkpoints };
}

describe('the checkpoint interval', { timeout: 60_000 }, () => {
  it('grows with the state, up to 4,096 batches', () => {
    const intervals = [1_000, LARGE, 4_000_000].map((stateBytes) => {
      const { cluster, writeUntil, checkpoints } = group({ stateBytes });
      while (checkpoints().length < 2) writeUntil(cluster.state(1).lastExecuted + K);
      expect([0, 1, 2, 3].map(checkpoints)).toEqual(all(checkpoints()));
      return (checkpoints()[1] as number) - K;
    });
    expect(intervals).toEqual([K, expect.toSatisfy((interval) => interval > K && interval < 4_096), 4_096]);
  });

  it('does not grow when large requests fill the log', () => {
    const { writeUntil, checkpoints } = group();
    writeUntil(3 * K, LARGE / K);
    expect(checkpoints()).toEqual([K, 2 * K, 3 * K]);
  });

  it.each([{ checkpointInterval: K }, { logWindow: 4 * K }])('does not grow once any replica has %o', (options) => {
    const { cluster, writeUntil, checkpoints } = group();
    writeUntil(2 * K + 5);
    cluster.restart(3, options);
    cluster.tick(20);
    writeUntil(4 * K);
    expect([0, 1, 2, 3].map(checkpoints)).toEqual(all([K, 3 * K, 4 * K]));
  });

  it('stays long while a replica is down, which then catches up', () => {
    const { cluster, writeUntil, checkpoints } = group();
    cluster.node(3).isUp = false;
    writeUntil(7 * K);
    cluster.restart(3);
    cluster.tick(20);
    expect(checkpoints()).toEqual([K]);
    expect(cluster.each('lastExecuted')).toEqual(all(7 * K));
  });

  it('ends when a host asks for a checkpoint', () => {
    const { cluster, writeUntil } = group();
    writeUntil(3 * K);
    cluster.ask(0, { kind: 'save' });
    cluster.ask(0, { kind: 'fill-interval' });
    cluster.settle();
    expect(cluster.each('stableCheckpoint')).toEqual(all(4 * K));
  });

  it.each([
    ['replaces a crashed primary', false, 1, 2 * K],
    ['keeps a running primary that was not asked', true, 0, K],
  ])('%s when the backups are asked for a checkpoint', (_, isUp, view, checkpoint) => {
    const { cluster, writeUntil } = group();
    writeUntil(K + 5);
    cluster.node(0).isUp = isUp;
    for (const backup of [1, 2, 3]) cluster.ask(backup, { kind: 'fill-interval' });
    cluster.tick(100);
    expect(cluster.each('view').slice(1)).toEqual([view, view, view]);
    expect(cluster.each('stableCheckpoint').slice(1)).toEqual([checkpoint, checkpoint, checkpoint]);
  });

  it('needs the signature of every replica', () => {
    const { cluster } = group();
    const { settings, consents } = cluster.state(0);
    const keys = standInCryptography(nameOf(0));
    const permit = cluster.names.map((name) => consents?.get(name) as string);
    const isAccepted = (signatures: string[]): boolean =>
      parseBatch(makeBatch(0, [], keys, signatures).bytes, settings, keys) !== undefined;
    expect([permit, permit.slice(0, 3), permit.with(3, permit[0] as string)].map(isAccepted)).toEqual([
      true,
      false,
      false,
    ]);
  });
});

describe('a log that is longer than logWindow', { timeout: 60_000 }, () => {
  const END = 7 * K + 5;

  it('survives a view change with a replica that missed most of it', () => {
    const { cluster, write, writeUntil } = group();
    cluster.node(3).isUp = false;
    writeUntil(END);
    const count = cluster.state(1).index;
    cluster.node(0).isUp = false;
    cluster.restart(3);
    const results = write(1);
    cluster.tick(100);
    expect(results).toEqual([count + 1]);
  });

  it.each([{}, { checkpointInterval: 2 * K }])('survives a restart of all replicas with %o', (options) => {
    const { cluster, write, writeUntil } = group();
    writeUntil(END);
    const count = cluster.state(1).index;
    cluster.ask(2, { kind: 'save' });
    cluster.settle();
    for (const position of [0, 1, 2, 3]) cluster.restart(position, options);
    const results = write(1);
    cluster.tick(100);
    expect(results).toEqual([count + 1]);
    writeUntil(12 * K);
    const [stable] = cluster.each('stableCheckpoint');
    expect(stable).toBeGreaterThan(END);
    expect(cluster.each('stableCheckpoint')).toEqual(all(stable));
  });

  it('ends at the high watermark while no checkpoint becomes stable', () => {
    const { cluster, write, writeUntil } = group();
    cluster.delivers = ({ message }) => message.kind !== 'checkpoint';
    while (cluster.sentOf('checkpoint', 1).at(-1)?.sequence === K) writeUntil(cluster.state(1).lastExecuted + K);
    const unstable = cluster.state(1).lastExecuted;
    writeUntil(unstable + 2 * K);
    const results = write(1);
    expect(results).toEqual([]);
    for (const position of [0, 1, 2, 3]) cluster.restart(position);
    cluster.delivers = () => true;
    cluster.tick(100);
    expect(results).toHaveLength(1);
    expect(cluster.each('stableCheckpoint')).toEqual(all(unstable));
  });
});
