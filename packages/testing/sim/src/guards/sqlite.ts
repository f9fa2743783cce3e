/** Recognizes the calls of `node:sqlite` that can change a real file. SQLite opens files in native code, past `node:fs`. */
import type { DatabaseSync, StatementSync } from 'node:sqlite';
import type { Condition } from './guarded-apis.ts';
import type { AnyFunction } from './guards.ts';

const COMMENTS_AND_STRINGS = /--.*|\/\*[\s\S]*?\*\/|'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]/g;
/** The statements with which a database in memory can write a file. */
const OPENS_FILE = /(^|;)\s*(attach\b(?!\s*(database\s*)?':memory:'\s*as\b)|vacuum\b[^;]*\binto\b)/i;
/** The statements that change no file. */
const READS = [
  /^($|(select|values|begin|commit|end|rollback)\b)/i,
  /^with\b(?![\s\S]*\b(into|update|delete)\b)/i,
  /^pragma\s+(busy_timeout|cache_size|foreign_keys|mmap_size|query_only|synchronous|table_\w+|temp_store)\b/i,
  /^pragma\s+(\w+_version|application_id|journal_mode)$/i,
];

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

const namesFile: Condition = ([path]) =>
  !/^(|:memory:|file::memory:(\?.*)?|file:[^?]*\?(.*&)?mode=memory(&.*)?)$/.test(String(path));

/** The condition for the constructor. It asks SQLite whether the file exists, because `node:fs` is simulated. */
export const createsFile: Condition = ([path, options]) => {
  if (!namesFile([path]) || Object(options).readOnly === true) return false;
  const Unguarded = sqlite()?.DatabaseSync.prototype.constructor as typeof DatabaseSync;
  try {
    new Unguarded(path as string, { readOnly: true }).close();
    return false;
  } catch {
    return true;
  }
};

/** The condition for a method of a statement or a tag store, and for `open`. */
export const statementChangesFile: Condition = ([parts], self) => {
  const sql = (self as StatementSync).sourceSQL ?? (Array.isArray(parts) ? parts.join('?') : undefined);
  return opensFile(sql) || (ofFiles.has(self as object) && !onlyReads(sql));
};

const usesFile: Condition = ([sql], database) =>
  ofFiles.has(database as object) || (database as DatabaseSync).location() !== null || opensFile(sql);

/** The condition for a method of an open database. */
export const changesFile: Condition = (args, database) => usesFile(args, database) && !onlyReads(args[0]);

const keywordsOf = (sql: string): string =>
  sql.replace(COMMENTS_AND_STRINGS, (text) => (text === "':memory:'" ? text : ' '));

const opensFile = (sql: unknown): boolean => typeof sql === 'string' && OPENS_FILE.test(keywordsOf(sql));

function onlyReads(sql: unknown): boolean {
  if (typeof sql !== 'string') return false;
  const statements = keywordsOf(sql).split(';');
  return statements.every((statement) => READS.some((pattern) => pattern.test(statement.trim())));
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
