export { runSeeds, type SimTestOptions, simTest } from '@troupe/simulations/vitest';
