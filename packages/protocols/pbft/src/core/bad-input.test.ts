import { fingerprint } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { Cluster, GROUP, nameOf, requestFrame, sealed } from './cluster.fixture.ts';
import { seal } from './frames.ts';
import { unpackArray } from './message-pack.ts';
import { feedMutatedFrames } from './mutated-frames.fixture.ts';
import { type PbftOptions, pbftSettings } from './options.ts';
import { standInCryptography } from './testing/index.ts';

describe('options', () => {
  const nodes = [0, 1, 2, 3].map(nameOf);

  it.each<[Partial<PbftOptions>, string]>([
    [{ nodes: nodes.slice(0, 3) }, 'TROUPE_PBFT_TOO_FEW_REPLICAS'],
    [{ faults: 2 }, 'TROUPE_PBFT_TOO_FEW_REPLICAS'],
    [{ faults: 0 }, 'TROUPE_CORE_OPTIONS'],
    [{ nodes: [...nodes, nameOf(0)] }, 'TROUPE_CORE_OPTIONS'],
    [{ self: nameOf(9) }, 'TROUPE_CORE_OPTIONS'],
    [{ clients: ['r1'] }, 'TROUPE_CORE_OPTIONS'],
    [{ authentication: 'none' as never }, 'TROUPE_CORE_OPTIONS'],
    [{ checkpointInterval: 10, logWindow: 19 }, 'TROUPE_CORE_OPTIONS'],
    [{ pipelineMax: 1.5 }, 'TROUPE_CORE_OPTIONS'],
  ])('rejects %j with %s', (options, code) => {
    expect(() => pbftSettings({ group: GROUP, self: nameOf(0), nodes, clients: [], ...options })).toThrow(
      expect.objectContaining({ code }),
    );
  });
});

describe('frames', () => {
  it.each(['signed', 'mac'] as const)(
    'drops mutated frames without changing its state (%s)',
    { timeout: 60_000 },
    (mode) => {
      const { kinds, ...outcome } = feedMutatedFrames(mode, 5_000);
      expect(outcome).toEqual({ isChangedByMutants: false, isChangedByOriginals: true, dropped: 10_000 });
      expect(kinds.size).toBe(15);
    },
  );

  it.each([
    ['an array longer than the input', [0xdd, 0xff, 0xff, 0xff, 0xff]],
    ['deep nesting', [...Array(100_000).fill(0x91), 0]],
    ['an extension', [0x91, 0xd4, 0x72, 0x40]],
    ['a map', [0x91, 0x80]],
    ['trailing bytes', [0x90, 0]],
  ])('does not decode %s', (_what, bytes) => {
    expect(unpackArray(Uint8Array.from(bytes))).toBeUndefined();
  });

  it('drops messages for another group or recipient, from a client, or in a false name', () => {
    const cluster = new Cluster();
    const commit = { kind: 'commit', view: 0, sequence: 1, digest: 'x' } as const;
    const frames = [
      seal(standInCryptography('r0'), 'other', 'r0', commit, 'r1'),
      sealed(0, 2, commit),
      sealed(1, 0, commit),
      seal(standInCryptography('bob'), GROUP, 'bob', commit, 'r1'),
      seal(standInCryptography('r0'), GROUP, 'r2', commit, 'r1'),
    ];
    for (const frame of frames) cluster.inject(0, 1, frame);
    expect(cluster.each('dropped')[1]).toEqual({ 'malformed message': 1, 'unauthenticated message': 4 });
  });

  it('answers a request that is oversized, badly named, from an unknown client, or not a frame', () => {
    const cluster = new Cluster({ requestBytesMax: 8 });
    const frames = [
      requestFrame({ operation: new Uint8Array(9) }),
      requestFrame({}, undefined, 'eve'),
      requestFrame({ instance: '\ud800' }),
      'text' as never,
    ];
    expect(frames.flatMap((frame) => cluster.submit(frame, [0]))).toEqual(
      Array(4).fill({ kind: 'dropped', reason: 'malformed' }),
    );
  });

  it('drops certificates that are short, repeat a signer, or mix checkpoints', () => {
    const cluster = new Cluster();
    const vote = (from: number, digest = 'x') => sealed(from, 1, { kind: 'checkpoint', sequence: 4, digest });
    for (const last of [[], [vote(2)], [vote(3, 'y')], [Uint8Array.of(1)]]) {
      cluster.inject(0, 1, { kind: 'stable', certificate: [vote(0), vote(2), ...last] });
    }
    expect([cluster.each('dropped')[1], cluster.each('stableCheckpoint')[1]]).toEqual([
      { 'invalid certificate': 4 },
      0,
    ]);
  });
});

describe('memory', () => {
  it('stops growing under a flood from a faulty replica and a faulty client', { timeout: 60_000 }, () => {
    const cluster = new Cluster({ pendingMax: 8 });
    cluster.delivers = () => false;
    const flood = (from: number): number => {
      for (let i = from; i < from + 400; i++) {
        const vote = { view: i, sequence: i % 100, digest: `d${i}` };
        cluster.inject(0, 1, cluster.prePrepare(i % 100, [requestFrame({ instance: `p${i}` })]).frame);
        cluster.inject(0, 1, { kind: 'prepare', ...vote });
        cluster.inject(0, 1, { kind: 'commit', ...vote });
        cluster.inject(0, 1, { kind: 'checkpoint', sequence: i % 100, digest: vote.digest });
        cluster.inject(0, 1, { kind: 'executed', first: i % 100, digests: [vote.digest] });
        cluster.inject(0, 1, { kind: 'endorse', request: vote.digest });
        cluster.inject(0, 1, { kind: 'forward', request: requestFrame({ instance: `f${i}` }) });
        cluster.inject(0, 1, { kind: 'view-change', view: 4 * i + 1, certificate: [], prepared: [], prePrepared: [] });
        cluster.submit(requestFrame({ instance: `c${i}`, timestamp: 5 }), [1]);
      }
      return fingerprint(cluster.state(1)).length;
    };
    const size = flood(1_000);
    expect(flood(1_400) / size).toBeLessThan(1.05);
    expect(cluster.submit(requestFrame(), [1])).toEqual([{ kind: 'dropped', reason: 'overloaded' }]);
    expect(cluster.submit(requestFrame({}, undefined, 'alice'), [1])).toEqual([]);
  });
});
