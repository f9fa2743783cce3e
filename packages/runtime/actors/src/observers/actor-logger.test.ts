import { expect, test } from 'vitest';
import { type ActorLogger, actorLogger } from './actor-logger.ts';
import { loggerOf } from './logger.ts';

const err = new Error('card declined');
const cyclic: Record<string, unknown> = {};
cyclic['self'] = cyclic;

test.each<[string, (log: ActorLogger) => void, object, string | undefined]>([
  ['a message', (log) => log.warn('100% of %s'), {}, '100% of %s'],
  ['fields', (log) => log.warn({ id: 1 }), { id: 1 }, undefined],
  ['fields and a message', (log) => log.warn({ id: 1 }, 'low'), { id: 1 }, 'low'],
  ['an error', (log) => log.warn(err), { err }, 'card declined'],
  ['an error and a message', (log) => log.warn(err, 'failed'), { err }, 'failed'],
  ['an error field', (log) => log.warn({ err }), { err }, 'card declined'],
  ['null fields', (log) => log.warn(null, 'low'), {}, 'low'],
  ['a number', (log) => log.warn(7), {}, '7'],
  ['placeholders', (log) => log.warn('%s %d %i %o %% %s', 'a', 1.5, 1.5, { b: 2 }), {}, 'a 1.5 1 {"b":2} % %s'],
  ['unprintable values', (log) => log.warn('%j %s', cyclic, Object.create(null)), {}, '[object Object] [unprintable]'],
  [
    'nested children',
    (log) => log.child({ a: 1, b: 1 }).child({ b: 2 }).warn({ c: 3 }, 'x'),
    { a: 1, b: 2, c: 3 },
    'x',
  ],
])('ctx.log accepts %s', (_name, call, fields, text) => {
  const records: unknown[] = [];
  const host = loggerOf(
    (level) =>
      (...record) =>
        void records.push([level, ...record]),
  );
  call(actorLogger(host, { actor: 'main/a' }));
  expect(records).toEqual([['warn', { actor: 'main/a', ...fields }, text]]);
});
