/** Makes an SQLite database repeatable. Its own functions read the real clock and real randomness. */
import crypto from 'node:crypto';
import type { DatabaseSync, SQLOutputValue } from 'node:sqlite';
import { sqlite } from '../guards/sqlite.ts';
import type { Call, Patch } from './stand-in.ts';

const DATE_FUNCTIONS = ['date', 'time', 'datetime', 'julianday', 'unixepoch', 'strftime', 'timediff'];

const adapted = new WeakSet<DatabaseSync>();
/** A database that keeps the built-in functions. */
let calculator: DatabaseSync | undefined;

export function sqlitePatches(): Patch[] {
  const prototype = sqlite()?.DatabaseSync.prototype ?? {};
  const use = ({ self, original }: Call<DatabaseSync>, ...args: unknown[]): unknown => {
    if (self !== calculator && !adapted.has(self)) adapt(self);
    return original(...args);
  };
  return ['exec', 'prepare', 'createTagStore']
    .filter((name) => name in prototype)
    .map((name) => [prototype, name, use]);
}

function adapt(database: DatabaseSync): void {
  adapted.add(database);
  const own = database.prepare('SELECT name FROM pragma_function_list WHERE NOT builtin').all();
  const define = (name: string, compute: (...args: SQLOutputValue[]) => SQLOutputValue): void => {
    const options = { varargs: true, useBigIntArguments: true, deterministic: DATE_FUNCTIONS.includes(name) };
    if (!own.some((row) => Object.values(row).includes(name))) database.function(name, options, compute);
  };
  for (const name of DATE_FUNCTIONS) define(name, (...args) => computeDate(name, args));
  define('current_date', () => computeDate('date', []));
  define('current_time', () => computeDate('time', []));
  define('current_timestamp', () => computeDate('datetime', []));
  define('random', () => crypto.randomBytes(8).readBigInt64BE());
  define('randomblob', (size) => crypto.randomBytes(Math.max(1, Number(size))));
}

/** Calls the built-in function, with the time of `Date` in place of 'now'. */
function computeDate(name: string, args: SQLOutputValue[]): SQLOutputValue {
  const timeIndex = name === 'strftime' ? 1 : 0;
  if (args.length === timeIndex || /^subsec/i.test(String(args[timeIndex]))) args.splice(timeIndex, 0, 'now');
  calculator ??= new (process.getBuiltinModule('node:sqlite').DatabaseSync)(':memory:');
  const statement = calculator.prepare(`SELECT ${name}(${args.map(() => '?')}) AS value`);
  statement.setReadBigInts(true);
  const values = args.map((value) => (/^now$/i.test(String(value)) ? new Date().toISOString() : value));
  return statement.get(...values)?.['value'] ?? null;
}
