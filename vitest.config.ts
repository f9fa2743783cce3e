/** `npm test`: every test file except `*.long.test.ts`. */
import { testConfig } from './scripts/test-config.ts';

export default testConfig('*.test.ts', ['**/*.long.test.ts']);
