import { checkCore } from '@troupe/protocol/testing';
import { describe, expect, it } from 'vitest';
import { CONSENSUS_BUGS } from './bugs/consensus.bug.ts';
import { consensus } from './stacks.ts';
import {
  checkConsensusSeeds,
  integrity,
  proposedValues,
  runConsensus,
  termination,
  uniformAgreement,
} from './testing/consensus-scenario.fixture.ts';
import { SEEDS } from './testing/scenario.fixture.ts';

const properties = { termination, validity: proposedValues, integrity, uniformAgreement };

describe(`leader-driven consensus, ${SEEDS} seeds`, () => {
  it('terminates and agrees on a proposed value, despite leader changes and a crashed minority', () => {
    const { violation, decisions, changes } = checkConsensusSeeds(consensus<string>(), properties, SEEDS);
    expect(violation).toBeUndefined();
    expect(decisions).toBeGreaterThan(8 * SEEDS);
    expect(changes).toBeGreaterThan(SEEDS / 4);
  });

  it('conforms', () => {
    for (let seed = 0; seed < 10; seed++)
      checkCore(consensus<string>(), runConsensus(consensus<string>(), seed, true).runs as never);
  });

  for (const { property, what, seedsMax, find } of CONSENSUS_BUGS) {
    it(`violates ${property} within ${seedsMax} seeds if it ${what}`, () => {
      expect(find()).toMatchObject({ property, what: expect.any(String) });
    });
  }
});
