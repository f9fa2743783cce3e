/**
 * Every outcome of a restored snapshot must be a possible outcome of the original system. Both are explored
 * exhaustively.
 */

import { exploreActors } from '@troupe/sim';
import { type ActorSimulation, RandomChooser, runActors } from 'troupe/sim';
import { messagesNotBegun, type SystemSnapshot } from 'troupe/snapshot';
import { expect, test } from 'vitest';
import { mixing, photographed } from './fixtures/mixer.ts';
import { paying, payingPhotographed } from './fixtures/teller.ts';

type Explored = (ends: Set<string>, from?: SystemSnapshot) => ActorSimulation;

/** Returns all possible outcomes. */
async function endsOf(simulation: Explored, from?: SystemSnapshot): Promise<string[]> {
  const ends = new Set<string>();
  expect(await exploreActors(simulation(ends, from))).toMatchObject({ verdict: 'holds' });
  return [...ends];
}

/** Returns the distinct snapshots of many runs. */
async function snapshotsOf(simulation: (taken: SystemSnapshot[]) => ActorSimulation): Promise<SystemSnapshot[]> {
  const taken: SystemSnapshot[] = [];
  for (let seed = 0; seed < 400; seed++) await runActors(simulation(taken), new RandomChooser(seed));
  return [...new Map(taken.map((one) => [JSON.stringify([one.actors, one.channels]), one])).values()];
}

test('a restored snapshot ends in a state that the original could have reached', async () => {
  const whole = await endsOf(mixing);
  expect(whole.length).toBeGreaterThanOrEqual(5);
  const reached = new Set<string>();
  let open = 0;
  for (const snapshot of await snapshotsOf(photographed)) {
    const ends = await endsOf(mixing, snapshot);
    expect(whole).toEqual(expect.arrayContaining(ends));
    for (const end of ends) reached.add(end);
    if ([...messagesNotBegun(snapshot)].length > 0 && ends.length > 1) open++;
  }
  // Some snapshots must be early enough to have several possible outcomes.
  expect(open).toBeGreaterThanOrEqual(3);
  expect(reached.size).toBeGreaterThan(3);
});

test('a restored snapshot with a pending or timed-out ask ends in a reachable state', async () => {
  const whole = await endsOf(paying);
  expect(whole.toSorted()).toEqual(['26, -1', '26, 26', '28, -1', '28, 8', '7, -1']);
  const found = new Set<string>();
  for (const snapshot of await snapshotsOf(payingPhotographed)) {
    expect(whole).toEqual(expect.arrayContaining(await endsOf(paying, snapshot)));
    const { actors, channels, suspended } = snapshot;
    for (const { type } of channels.flatMap(({ messages }) => messages)) found.add(type);
    if (actors.flatMap(({ stash }) => stash).some(({ wants }) => wants === 'an answer')) {
      // A stashed ask is recorded only while its caller is still waiting.
      expect(suspended).toMatchObject([{ why: 'it awaits', node: 'n2' }]);
      found.add('an ask put aside');
    }
  }
  expect([...found].toSorted()).toEqual(['an ask put aside', 'answer', 'cancellation', 'message']);
});
