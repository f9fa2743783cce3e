// Vitest loads a setup file under a new URL each time, so TypeScript here would load the type stripper in every process.
import './resolver.ts';
import { flushCompileCache, setSourceMapsSupport } from 'node:module';
import { afterAll, beforeAll, chai, vi } from 'vitest';

const PRELOAD = `--import=${new URL('./source-resolver.js', import.meta.url)}`;
const { NODE_OPTIONS = '' } = process.env;
if (!NODE_OPTIONS.includes(PRELOAD)) process.env['NODE_OPTIONS'] = `${NODE_OPTIONS} ${PRELOAD}`;

// Stripping types keeps every position, so source maps would only slow down stack traces.
setSourceMapsSupport(false);
// The proxy doubles the cost of an assertion. It detects misspelled matchers, which the compiler does too.
chai.config.useProxy = false;

// The threads and programs that the tests start then find the file's imports in the cache.
beforeAll(() => flushCompileCache());

// The next file may run in this process.
afterAll(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
  vi.unstubAllGlobals();
});
