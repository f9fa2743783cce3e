/** The default logger, which writes JSON lines in pino's format. */

import { type Logger, type LogLevel, loggerOf, plainError, readable } from '@troupe/actors';
import { STORE_NOTICES } from '@troupe/actors/internal';

/** The numeric levels that pino uses. */
const LEVELS: { readonly [L in LogLevel]: number } = { trace: 10, debug: 20, info: 30, warn: 40, error: 50, fatal: 60 };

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
  return loggerOf((level) => (fields, text) => {
    if (LEVELS[level] < LEVELS[least ?? 'warn'] && !notices.includes(text)) return;
    write(
      `${JSON.stringify({ level: LEVELS[level], time: Date.now(), ...jsonFields(fields), ...(text === undefined ? {} : { msg: text }) })}\n`,
    );
  });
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
