import { performance } from 'node:perf_hooks';
import type { Milliseconds } from '@troupe/actors';

const { timeOrigin } = performance;

/** Reads a monotonic clock that all threads share. */
export const sharedNow = (): Milliseconds => timeOrigin + performance.now();
