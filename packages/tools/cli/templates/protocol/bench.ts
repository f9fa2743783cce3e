import { benchmark, REGISTER } from 'troupe/workloads';
import { Register } from './register.ts';

export const writes = benchmark(Register, REGISTER);
