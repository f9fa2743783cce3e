/** A benchmark whose `--payload` selects a way to go wrong. */
import { defineBenchmark } from '@troupe/bench';

export const FAULTS = ['none', 'wrong', 'throws', 'blocks', 'exits'] as const;

export default defineBenchmark({
  nodes: 1,
  setup({ system, payload }) {
    for (let count = 0; count < 2; count++) system.kernel.host.log.warn({}, 'the shelf is low');
    console.log('output of the module');
    return { fault: FAULTS[payload.length], calls: 0 };
  },
  run(subject) {
    subject.calls += subject.fault === 'wrong' ? 2 : 1;
    if (subject.fault === 'throws') throw new RangeError('out of stock');
    if (subject.fault === 'blocks') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    if (subject.fault === 'exits') process.exit(0);
  },
  check: ({ calls }, { operations }) => calls === operations,
});
