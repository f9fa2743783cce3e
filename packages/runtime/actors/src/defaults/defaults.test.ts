import { expect, it } from 'vitest';
import { BEHAVIOURS, type BehaviourName } from './behaviours.ts';
import { behaviourIn } from './defaults.ts';

it("gives 'recommended' the value of '0.4' in every row", () => {
  for (const name of Object.keys(BEHAVIOURS) as BehaviourName[])
    expect(behaviourIn('recommended', name), name).toBe(BEHAVIOURS[name].values['0.4']);
});
