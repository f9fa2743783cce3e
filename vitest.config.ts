/** Every test file except `*.long.test.ts`. `scripts/test/main.ts` narrows them to the tier in `TROUPE_TIER`. */
import { testConfig } from './scripts/test/config.ts';
import { listTests } from './scripts/test/tiers.ts';

const tier = process.env['TROUPE_TIER'];

export default testConfig(
  tier === 'quick' || tier === 'integration' ? listTests(tier) : listTests('quick', 'integration'),
);
