import { expect, it } from 'vitest';
import type { LogLevel } from '../host/host.ts';
import { loggerOf } from './logger.ts';

it('passes the fields and text of each record to the function for its level', () => {
  const records: unknown[] = [];
  const log = loggerOf((level) => (fields, text) => records.push([level, fields, text]));
  const levels: readonly LogLevel[] = ['trace', 'debug', 'info', 'warn', 'error', 'fatal'];
  for (const level of levels) log[level]({ of: level }, `a ${level}`);
  expect(records).toEqual(levels.map((level) => [level, { of: level }, `a ${level}`]));
  expect(Object.keys(log)).toEqual(levels);
});
