/**
 * Checks that the register is linearizable under crashes, power losses and partitions. To see a failure, remove
 * `yield* majority.set(entry)` from `read`.
 */
import { REGISTER, simulation } from 'troupe/workloads';
import { abd } from './register.ts';

export default simulation(abd, REGISTER);
