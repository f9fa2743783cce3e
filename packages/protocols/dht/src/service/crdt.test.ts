import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type OrSet, orSet, type PnCounter, pnCounter } from './crdt.ts';

const replica = fc.nat(2);
/** A replica makes a change, or merges the state of another. */
const steps = fc.array(fc.tuple(replica, fc.constantFrom('up', 'down', 'merge'), fc.nat(2)), {
  maxLength: 40,
  size: 'max',
});

it('pnCounter counts every change once, however states are exchanged', async () => {
  const property = fc.property(steps, (list) => {
    const states: PnCounter[] = [0, 1, 2].map((id) => pnCounter.add(undefined, `${id}`, 0));
    let total = 0;
    for (const [id, action, argument] of list) {
      const amount = action === 'up' ? argument : -argument;
      if (action === 'merge') states[id] = pnCounter.merge(states[id]!, states[argument]!);
      else states[id] = pnCounter.add(states[id], `${id}`, amount);
      if (action !== 'merge') total += amount;
    }
    expect(pnCounter.value(states.reduce(pnCounter.merge))).toBe(total);
  });
  await fc.assert(property);
});

it('orSet has exactly the elements with an addition that no removal has seen', async () => {
  const property = fc.property(steps, (list) => {
    const states: OrSet<number>[] = [0, 1, 2].map(() => orSet.remove<number>(undefined, 0));
    // The model keeps every addition and every removal, by the step that made the addition.
    const models = states.map(() => ({ added: new Set<number>(), removed: new Set<number>() }));
    list.forEach(([id, action, argument], step) => {
      const { added, removed } = models[id]!;
      if (action === 'up') {
        states[id] = orSet.add(states[id], `${id}`, argument);
        added.add(step);
      } else if (action === 'down') {
        states[id] = orSet.remove(states[id], argument);
        for (const addition of added) if (list[addition]![2] === argument) removed.add(addition);
      } else {
        states[id] = orSet.merge(states[id]!, states[argument]!);
        for (const addition of models[argument]!.added) added.add(addition);
        for (const addition of models[argument]!.removed) removed.add(addition);
      }
      const live = [...added].filter((addition) => !removed.has(addition)).map((addition) => list[addition]![2]);
      expect(new Set(orSet.values(states[id]))).toEqual(new Set(live));
    });
  });
  await fc.assert(property);
});
