import { describe, expect, it } from 'vitest';
import { Cluster, GROUP, nameOf, requestFrame, sealed } from './cluster.fixture.ts';
import { verifyEquivocation } from './equivocation.ts';
import type { EquivocationProof } from './shape.ts';
import { standInCryptography } from './testing/index.ts';

function equivocated(): { cluster: Cluster; proof: EquivocationProof } {
  const cluster = new Cluster();
  cluster.node(0).isUp = false;
  cluster.inject(0, 1, cluster.prePrepare(1, [requestFrame()], 0).frame);
  cluster.inject(0, 2, cluster.prePrepare(1, [requestFrame()], 1).frame);
  cluster.restart(3);
  const [reply] = cluster.ask(3, { kind: 'proofs' });
  return { cluster, proof: (reply?.kind === 'proofs' ? reply.proofs[0] : undefined) as EquivocationProof };
}

describe('equivocation', () => {
  const { digest, verify } = standInCryptography('auditor');

  it('is proven to every replica, and deposes the primary without a timeout', () => {
    const { cluster, proof } = equivocated();
    expect([cluster.each('equivocators').slice(1), cluster.each('view')]).toEqual([
      [['r0'], ['r0'], ['r0']],
      [0, 1, 1, 1],
    ]);
    expect(proof).toMatchObject({ replica: 'r0', view: 0, sequence: 1 });
    expect(() => verifyEquivocation(proof, { group: GROUP, nodes: cluster.names }, { digest, verify })).not.toThrow();
  });

  it('rejects false proofs with TROUPE_PBFT_PROOF_INVALID', () => {
    const { cluster, proof } = equivocated();
    const other = { kind: 'pre-prepare', view: 0, sequence: 1, digest: 'x' } as const;
    const proofs = [
      { ...proof, second: proof.first },
      { ...proof, replica: nameOf(1) },
      { ...proof, second: sealed(1, 0, other) },
      { ...proof, second: sealed(0, 1, { ...other, sequence: 2 }) },
      { ...proof, second: sealed(0, 1, { ...other, view: 4 }) },
      { ...proof, first: proof.first.subarray(1) },
      null as never,
    ];
    const invalid = expect.objectContaining({ code: 'TROUPE_PBFT_PROOF_INVALID' });
    const group = { group: GROUP, nodes: cluster.names };
    for (const wrong of proofs) expect(() => verifyEquivocation(wrong, group, { digest, verify })).toThrow(invalid);
    expect(() => verifyEquivocation(proof, group, { digest, verify: () => false })).toThrow(invalid);
  });
});
