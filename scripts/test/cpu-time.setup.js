// Passes the CPU time of a test file to times-reporter.ts. It is JavaScript for the same reason as file.setup.js.
import { afterAll } from 'vitest';
import { cpuSeconds } from './cpu-time.ts';

const start = cpuSeconds();
// biome-ignore lint/correctness/noEmptyPattern: Vitest reads the names of fixtures from this pattern.
afterAll(({}, file) => {
  file.meta.cpuSeconds = cpuSeconds() - start;
});
