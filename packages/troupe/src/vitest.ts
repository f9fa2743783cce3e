export * from '@troupe/simulations/vitest';
