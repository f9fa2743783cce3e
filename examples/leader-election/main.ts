/**
 * Simulates the Chang-Roberts election. The correct version passes every seed. The buggy versions elect the wrong node
 * or none, and each failure is shrunk and shown.
 */
import { showTextbook } from '../textbook/program.ts';
import { bugs } from './simulation.ts';

await showTextbook('leader-election', new URL('./load.ts', import.meta.url).href, bugs);
