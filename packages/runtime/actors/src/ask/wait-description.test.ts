import { expect, test } from 'vitest';
import { describeWait } from './wait-description.ts';

/** Returns how many timers fire before the wait ends, if the node sends replies before the first `busy` of them. */
function timersUntilGivenUp(busy: number): number {
  const due: (() => void)[] = [];
  const replies = [0, 0];
  const kernel = {
    isUp: () => true,
    arrivals: { replies },
    control: { call: () => new Promise(() => {}) },
    timers: { after: (_delay: number, fire: () => void) => due.push(fire), cancel() {} },
  };
  let isDone = false;
  describeWait(kernel as never, { node: 'n1', nodeIndex: 1 } as never, () => (isDone = true));
  let fired = 0;
  for (; !isDone; fired++) {
    replies[fired < busy ? 1 : 0] = fired + 1;
    due[fired]!();
  }
  return fired;
}

test('an ask does not time out while earlier replies of its node are being read, up to a limit', () => {
  expect([0, 3, 1_000].map(timersUntilGivenUp)).toEqual([1, 4, 21]);
});
