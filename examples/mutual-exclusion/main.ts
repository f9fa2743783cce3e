/**
 * Simulates Ricart-Agrawala mutual exclusion. The correct version passes every seed. The buggy versions admit two nodes
 * or none, and each failure is shrunk and shown.
 */
import { showTextbook } from '../textbook/program.ts';
import { bugs } from './simulation.ts';

await showTextbook('mutual-exclusion', new URL('./load.ts', import.meta.url).href, bugs);
