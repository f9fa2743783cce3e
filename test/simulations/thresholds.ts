import { hash } from 'node:crypto';
import { pickThresholds } from '@troupe/protocol/internal';
import type { Run } from './model/run.ts';

/**
 * Makes another half of the matching thresholds tiny, so that a few long runs cross each of them. The others get their
 * usual values, so make the first call before a system starts.
 */
export function redrawThresholds(run: Run, names: RegExp): void {
  const salt = run.choose('thresholds', 2 ** 16);
  pickThresholds((name, tiny) =>
    names.test(name) ? tiny[hash('sha1', `${salt} ${name}`, 'buffer').readUInt16BE() % (2 * tiny.length)] : undefined,
  );
}
