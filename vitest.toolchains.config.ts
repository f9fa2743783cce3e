/** `npm run test:toolchains`: installs Troupe outside the checkout, and runs a program with each supported toolchain. */
import type { ViteUserConfig } from 'vitest/config';
import { TAGS } from './scripts/test/config.ts';

export default {
  test: {
    watch: false,
    include: ['{test/toolchains,scripts/pack}/*.toolchain.ts'],
    globalSetup: ['test/toolchains/install.setup.ts'],
    maxWorkers: 2,
    testTimeout: 600_000,
    tags: TAGS,
  },
} satisfies ViteUserConfig;
