import { defineSaga, steps } from 'troupe/saga';

const step = { action: () => 1, compensate: () => {} };

export const FiveSteps = defineSaga(
  import.meta,
  'FiveSteps',
  steps<{ customer: string; amount: number }>()
    .step('a', step)
    .step('b', step)
    .step('c', step)
    .step('d', step)
    .step('e', step),
);
