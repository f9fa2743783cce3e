/** Recognizes the calls of `node:sqlite` that reach a real file. SQLite opens files in native code, past `node:fs`. */
import type { DatabaseSync } from 'node:sqlite';
import type { Condition } from './guarded-apis.ts';
import type { AnyFunction } from './guards.ts';

const COMMENTS_AND_STRINGS = /--.*|\/\*[\s\S]*?\*\/|'[^']*'|"[^"]*"/g;
/** The statements with which a database in memory can write a file. */
const OPENS_FILE = /(^|;)\s*(attach\b(?!\s*(database\s*)?':memory:'\s*as\b)|vacuum\b[^;]*\binto\b)/i;

/** The statements and tag stores of files, and the databases that were given a path. */
const ofFiles = new WeakSet<object>();

/** Returns `node:sqlite`, unless it is disabled. Some versions of Node.js would print a warning. */
export function sqlite(): typeof import('node:sqlite') | undefined {
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return process.getBuiltinModule('node:sqlite');
  } finally {
    process.emitWarning = emitWarning;
  }
}

/** The methods that run a statement. */
export const QUERIES = ['all', 'get', 'iterate', 'run'];

export const namesFile: Condition = ([path]) => !/^(|:memory:|file::memory:(\?.*)?)$/.test(String(path));

/** The condition for a method of a statement or a tag store, and for `open`. */
export const belongsToFile: Condition = ([parts], self) =>
  ofFiles.has(self as object) || (Array.isArray(parts) && opensFile(parts.join('?')));

/** The condition for a method of an open database. */
export const usesFile: Condition = ([sql], database) =>
  ofFiles.has(database as object) || (database as DatabaseSync).location() !== null || opensFile(sql);

function opensFile(sql: unknown): boolean {
  if (typeof sql !== 'string') return false;
  return OPENS_FILE.test(sql.replace(COMMENTS_AND_STRINGS, (text) => (text === "':memory:'" ? text : ' ')));
}

/** Wraps the constructor or a method of a database, to remember the files that a module opens before the run. */
export function rememberingFiles(original: AnyFunction): AnyFunction {
  return new Proxy(original, {
    construct(target, args, newTarget) {
      const database = Reflect.construct(target, args, newTarget);
      if (namesFile(args)) ofFiles.add(database);
      return database;
    },
    apply(target, database, args) {
      const statement = Reflect.apply(target, database, args);
      if (usesFile(args, database)) ofFiles.add(database).add(statement ?? database);
      return statement;
    },
  });
}
