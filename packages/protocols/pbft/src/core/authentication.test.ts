import { describe, expect, it } from 'vitest';
import { Cluster, GROUP, nameOf, requestFrame } from './cluster.fixture.ts';
import { decode, encodeFrame, type Frame, signedDigest } from './frames.ts';
import { standInCryptography } from './testing/index.ts';
import { decodeVote, voteBody, voteFrame } from './vote-frames.ts';

const ALL = [0, 1, 2, 3];

/** A request with a signature and MACs. */
function signedRequest(isSignatureValid: boolean, macsValidAt: readonly number[]): Uint8Array {
  const { body, tags } = decode(requestFrame({}, macsValidAt), GROUP) as Frame;
  const keys = standInCryptography('bob');
  return encodeFrame(body, [isSignatureValid ? keys.sign(keys.digest(body)) : 'wrong', ...tags]);
}

describe('a request with a signature and MACs', () => {
  const subsets = Array.from({ length: 16 }, (_, bits) => ALL.filter((i) => (bits >> i) & 1));

  it.each([true, false])('executes exactly if the signature is valid (%s), whichever MACs are', (isValid) => {
    for (const validAt of subsets) {
      const cluster = new Cluster();
      cluster.submit(signedRequest(isValid, validAt));
      cluster.tick(8);
      expect([
        cluster.each('index'),
        cluster.each('pendingRequests'),
        ALL.map((i) => cluster.state(i).durable.wantedView),
      ]).toEqual([Array(4).fill(isValid ? 1 : 0), [0, 0, 0, 0], [0, 0, 0, 0]]);
    }
  });

  it('executes everywhere if a faulty primary orders it and only one backup can authenticate it', () => {
    const cluster = new Cluster({ rules: { ordersSigned: () => true } });
    cluster.submit(signedRequest(false, [0, 1]), [0]);
    expect(cluster.each('index')).toEqual([1, 1, 1, 1]);
  });

  it('replaces an earlier copy whose signature was damaged, so a faulty primary cannot censor it', () => {
    const cluster = new Cluster();
    cluster.node(0).isUp = false;
    for (const isValid of [false, true]) cluster.submit(signedRequest(isValid, ALL), [1, 2, 3]);
    cluster.tick(8);
    expect(cluster.each('index').slice(1)).toEqual([1, 1, 1]);
  });
});

describe('a PRE-PREPARE with MACs', () => {
  function equivocate(isSignatureValid: boolean): Cluster {
    const cluster = new Cluster({ authentication: 'mac' });
    const keys = standInCryptography(nameOf(0));
    cluster.node(0).isUp = false;
    for (const to of [1, 2, 3]) {
      const { body, tags, attachment } = decode(
        cluster.prePrepare(1, [requestFrame({}, ALL)], to).frame,
        GROUP,
      ) as Frame;
      const signature = isSignatureValid ? (tags[0] as string) : 'wrong';
      const covered = signedDigest(keys, keys.digest(body), signature);
      cluster.inject(
        0,
        to,
        encodeFrame(body, [signature, ...[1, 2, 3].map((i) => keys.mac(nameOf(i), covered))], attachment),
      );
    }
    return cluster;
  }

  it('still proves an equivocation', () => {
    expect(equivocate(true).each('equivocators').slice(1)).toEqual([['r0'], ['r0'], ['r0']]);
  });

  it('gives no proof without a valid signature, and the timeout replaces the primary', () => {
    const cluster = equivocate(false);
    expect(cluster.sentOf('prepare')).toHaveLength(9);
    cluster.tick(8);
    expect([cluster.each('equivocators')[1], cluster.each('view')[1], cluster.each('index')[1]]).toEqual([[], 1, 1]);
  });
});

describe('a vote frame', () => {
  it.each([0, 255, 256, 2 ** 32, Number.MAX_SAFE_INTEGER])(
    'carries the number %i, within its own group only',
    (view) => {
      const message = { kind: 'commit', view, sequence: Number.MAX_SAFE_INTEGER - view, digest: 'abc' } as const;
      const frame = voteFrame(voteBody(GROUP, 'r1', message), 'mac');
      expect(decodeVote(frame, GROUP)).toMatchObject({ sender: 'r1', message, tags: ['mac'] });
      expect([decodeVote(frame, 'tess'), decodeVote(frame, 'tes')]).toEqual([undefined, undefined]);
    },
  );
});
