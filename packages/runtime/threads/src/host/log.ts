/** The default logger, which writes JSON lines in pino's format. */

import type { EventEmitter } from 'node:events';
import { type Logger, type LogLevel, loggerOf, plainError, readable } from '@troupe/actors';
import { STORE_NOTICES } from '@troupe/actors/internal';

/** The numeric levels that pino uses. */
export const LEVELS: { readonly [L in LogLevel]: number } = {
  trace: 10,
  debug: 20,
  info: 30,
  warn: 40,
  error: 50,
  fatal: 60,
};

/** The names of all log levels. */
export const LOG_LEVELS: ReadonlySet<LogLevel> = new Set(Object.keys(LEVELS) as LogLevel[]);

/**
 * Creates a logger that formats each record as one line of JSON, in pino's format.
 *
 * @param least The lowest level to log. By default, it logs warnings, errors and the creation of stores.
 * @param write Receives each line, including its newline.
 */
export function jsonLogger(least: LogLevel | undefined, write: (line: string) => void): Logger {
  const notices: readonly unknown[] = least === undefined ? Object.values(STORE_NOTICES) : [];
  const log = loggerOf((level) => (fields, text) => {
    if (LEVELS[level] < LEVELS[least ?? 'warn'] && !notices.includes(text)) return;
    write(
      `${JSON.stringify({ level: LEVELS[level], time: Date.now(), ...jsonFields(fields), ...(text === undefined ? {} : { msg: text }) })}\n`,
    );
  });
  lowestLevels.set(log, LEVELS[least ?? 'info']);
  return log;
}

/** The lowest level that each of the loggers from `jsonLogger` may write. */
const lowestLevels = new WeakMap<Logger, number>();

/**
 * Keeps the lowest level that a logger writes in `word`, so that workers need not send it other records. The word stays
 * 0 unless the logger is Troupe's own, or reports changes of its level as pino does.
 *
 * @returns a function that stops the updates
 */
export function shareLogLevel(log: Logger, word: Int32Array): () => void {
  const pino = log as Logger & EventEmitter & { readonly levelVal?: unknown; isLevelEnabled?(level: string): boolean };
  word[0] = lowestLevels.get(log) ?? 0;
  if (typeof pino.levelVal !== 'number' || typeof pino.on !== 'function') return () => {};
  const update = (): void => {
    Atomics.store(word, 0, LEVELS[[...LOG_LEVELS].find((level) => pino.isLevelEnabled?.(level) !== false) ?? 'fatal']);
  };
  update();
  // A child follows the level of its parent, which is its prototype.
  const loggers: EventEmitter[] = [];
  for (let each = pino; typeof each?.levelVal === 'number'; each = Object.getPrototypeOf(each)) loggers.push(each);
  for (const each of loggers) each.on('level-change', update);
  return () => {
    for (const each of loggers) each.off('level-change', update);
  };
}

/** Wraps a logger so that it never throws. A broken logger must not fail the code that is logging. */
export function safeLogger(log: Logger): Logger {
  let isReported = false;
  return loggerOf((level) => (fields, text) => {
    try {
      log[level](fields, text);
    } catch (error) {
      if (isReported) return;
      isReported = true;
      process.emitWarning(
        `logger.${level} threw, so log records are being lost: ${plainError(error).message}. This warning is shown only once.`,
        'TroupeLoggerWarning',
      );
    }
  });
}

/**
 * Makes log fields serializable. Errors get pino's fields (type, message, stack, code, cause). Other non-JSON values
 * become text.
 */
export function jsonFields(fields: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const shown: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields))
    shown[name] = readable(value) instanceof Error ? shownError(value) : shownValue(value);
  return shown;
}

/** An error from another node may have any values in its fields, so only its serializable fields are logged. */
function shownError(error: unknown): Record<string, unknown> {
  const cause = causeOf(error);
  const { name, message, stack, code } = plainError(error) as Error & { readonly code?: string | number };
  return {
    type: name,
    message,
    ...(code === undefined ? {} : { code }),
    stack,
    ...(cause === undefined ? {} : { cause: shownError(plainError(cause)) }),
  };
}

function causeOf(error: unknown): unknown {
  try {
    return (error as Error).cause;
  } catch {
    return undefined;
  }
}

function shownValue(value: unknown): unknown {
  try {
    return JSON.parse(JSON.stringify(value) ?? 'null');
  } catch {
    return plainError(value).message;
  }
}
