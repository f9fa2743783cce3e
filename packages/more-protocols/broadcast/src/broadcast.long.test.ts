import { beside, type Core, keyed, linked, stack } from '@troupe/protocol';
import { checkCore } from '@troupe/protocol/testing';
import { describe, expect, it } from 'vitest';
import { bestEffortBroadcast } from './best-effort-broadcast.ts';
import { type FifoEnvelope, fifoBroadcast } from './fifo-broadcast.ts';
import type { Envelope } from './group.ts';
import { lazyReliableBroadcast } from './lazy-reliable-broadcast.ts';
import { perfectFailureDetector } from './perfect-failure-detector.ts';
import { perfectLink } from './perfect-link.ts';
import { causal, consensus, fifo, reliable, sequenced, totalOrder, uniform } from './stacks.ts';
import { dictatedConsensus } from './testing/dictated-consensus.fixture.ts';
import * as p from './testing/properties.fixture.ts';
import {
  ALL_CORRECT,
  ANY_CRASHES,
  type BroadcastShape,
  checkSeeds,
  ELECTING,
  MINORITY_CRASHES,
  runScenario,
  SEEDS,
  SYNCHRONOUS,
} from './testing/scenario.fixture.ts';
import { type Batch, totalOrderBroadcast } from './total-order-broadcast.ts';

type M = string;
const { validity, noDuplication, noCreation } = p;
const basic = { validity, noDuplication, noCreation };

const beb = linked(bestEffortBroadcast<M>(), perfectLink());
const rb = linked(reliable<M>(), perfectLink());
const urb = linked(uniform<M>(), perfectLink());
const frb = linked(fifo<M>(), perfectLink());
const crb = linked(causal<M>(), perfectLink());
const tob = linked(totalOrder<M>(), perfectLink());
const seq = linked(sequenced<M>(), perfectLink());

function holds<S extends BroadcastShape>(
  layer: Core<S>,
  properties: Record<string, p.Property>,
  options = MINORITY_CRASHES,
) {
  const { violation, deliveries, crashes } = checkSeeds(layer, properties, options);
  expect(violation).toBeUndefined();
  expect(deliveries).toBeGreaterThan(5 * SEEDS);
  expect(crashes).toBeGreaterThan(SEEDS / 4);
}

/** Asserts that the checker finds a violation of a property that the layer does not provide. */
function isFound<S extends BroadcastShape>(
  broken: Core<S>,
  property: string,
  check: p.Property,
  options = MINORITY_CRASHES,
) {
  expect(checkSeeds(broken, { [property]: check }, options).violation).toMatchObject({ property });
}

describe(`best-effort broadcast over perfect links, ${SEEDS} seeds`, () => {
  it('has validity, no duplication and no creation', () => holds(beb, basic, ANY_CRASHES));
  it('conforms', () => conforms(beb));
  it('lacks validity over lossy links', () => isFound(bestEffortBroadcast<M>(), 'validity', validity));
  it('lacks no-duplication over duplicating links', () =>
    isFound(bestEffortBroadcast<M>(), 'noDuplication', noDuplication));
  it('lacks agreement, which is what reliable broadcast is for', () => isFound(beb, 'agreement', p.agreement));
});

describe(`eager reliable broadcast, ${SEEDS} seeds`, () => {
  it('also has agreement, with any number of crashes', () =>
    holds(rb, { ...basic, agreement: p.agreement }, ANY_CRASHES));
  it('conforms', () => conforms(rb));
  it('lacks uniform agreement', () => isFound(rb, 'uniformAgreement', p.uniformAgreement, ANY_CRASHES));
});

describe(`lazy reliable broadcast beside a perfect failure detector, ${SEEDS} seeds`, () => {
  const lower = beside(bestEffortBroadcast<Envelope<M>>(), perfectFailureDetector);
  const lazy = stack(lazyReliableBroadcast<M>(), lower);
  it('has agreement, with any number of crashes', () => holds(lazy, { ...basic, agreement: p.agreement }, SYNCHRONOUS));
  it('conforms', () => conforms(lazy, SYNCHRONOUS));
  it('lacks agreement if crashes go undetected', () =>
    isFound(lazy, 'agreement', p.agreement, { ...SYNCHRONOUS, options: { periodTicks: 10_000 } }));
});

describe(`uniform reliable broadcast, ${SEEDS} seeds`, () => {
  it('has uniform agreement if a majority is correct', () =>
    holds(urb, { ...basic, uniformAgreement: p.uniformAgreement }));
  it('conforms', () => conforms(urb));
  it('lacks validity if a majority crashes', () => isFound(urb, 'validity', validity, ANY_CRASHES));
  it('lacks FIFO order', () => isFound(urb, 'fifoOrder', p.fifoOrder));
});

describe(`FIFO broadcast, ${SEEDS} seeds`, () => {
  it('has FIFO order and agreement', () =>
    holds(frb, { ...basic, agreement: p.agreement, fifoOrder: p.fifoOrder }, ANY_CRASHES));
  it('conforms', () => conforms(frb));
  it('lacks causal order', () => isFound(frb, 'causalOrder', p.causalOrder));
  it('lacks agreement over best-effort broadcast', () => {
    isFound(
      linked(stack(fifoBroadcast<M>(), bestEffortBroadcast<FifoEnvelope<M>>()), perfectLink()),
      'agreement',
      p.agreement,
    );
  });
});

describe(`causal broadcast, ${SEEDS} seeds`, () => {
  it('has causal order, FIFO order and agreement', () => {
    holds(crb, { ...basic, agreement: p.agreement, causalOrder: p.causalOrder, fifoOrder: p.fifoOrder }, ANY_CRASHES);
  });
  it('conforms', () => conforms(crb));
  it('lacks total order', () => isFound(crb, 'totalOrder', p.totalOrder));
});

describe(`total-order broadcast by consensus, ${SEEDS} seeds`, () => {
  it('has total order and uniform agreement if a majority is correct, across leader changes', () => {
    holds(tob, { ...basic, uniformAgreement: p.uniformAgreement, totalOrder: p.totalOrder }, ELECTING);
  });
  it('has total order with any number of crashes', () => {
    holds(
      tob,
      { noDuplication, noCreation, totalOrder: p.totalOrder },
      { ...ELECTING, ...ANY_CRASHES, calmTicks: 100 },
    );
  });
  it('conforms', () => conforms(tob, { ...ELECTING, calmTicks: 100 }));
  it('works over another consensus implementation', () => {
    const lower = beside(reliable<Envelope<M>>(), keyed(dictatedConsensus<Batch<M>>(), { numbered: true }));
    const dictated = linked(stack(totalOrderBroadcast<M>(), lower), perfectLink());
    const { violation, deliveries } = checkSeeds(dictated, { ...basic, totalOrder: p.totalOrder }, ALL_CORRECT);
    expect({ violation, enough: deliveries > 5 * SEEDS }).toEqual({ violation: undefined, enough: true });
    conforms(dictated, ALL_CORRECT);
  });
  it('has FIFO and causal order too over causal broadcast', () => {
    const lower = beside(causal<Envelope<M>>(), consensus<Batch<M>>());
    const over = linked(stack(totalOrderBroadcast<M>(), lower), perfectLink());
    const orders = { fifoOrder: p.fifoOrder, causalOrder: p.causalOrder, totalOrder: p.totalOrder };
    const { violation, deliveries } = checkSeeds(over, orders, ELECTING, SEEDS / 5);
    expect({ violation, enough: deliveries > SEEDS }).toEqual({ violation: undefined, enough: true });
  });
});

describe(`total-order broadcast by a fixed sequencer, ${SEEDS} seeds`, () => {
  it('has total order and agreement if no node crashes', () => {
    const { violation, deliveries } = checkSeeds(
      seq,
      { ...basic, agreement: p.agreement, totalOrder: p.totalOrder },
      ALL_CORRECT,
    );
    expect({ violation, enough: deliveries > 5 * SEEDS }).toEqual({ violation: undefined, enough: true });
  });
  it('has total order with any number of crashes', () =>
    holds(seq, { noDuplication, noCreation, totalOrder: p.totalOrder }, ANY_CRASHES));
  it('conforms', () => conforms(seq));
  it('lacks validity once the sequencer has crashed', () => isFound(seq, 'validity', validity));
});

function conforms<S extends BroadcastShape>(layer: Core<S>, options = MINORITY_CRASHES) {
  let delivered = 0;
  for (let seed = 0; seed < 10; seed++) {
    const { runs, history } = runScenario(layer, seed, { ...options, record: true });
    checkCore(layer, runs);
    delivered += history.filter(({ kind }) => kind === 'deliver').length;
  }
  expect(delivered).toBeGreaterThan(50);
}
