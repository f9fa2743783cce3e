/** A helper for building loggers that forward or capture records. */

import type { Logger, LogLevel } from '../host/host.ts';

/** Creates a `Logger`. @param at Returns the log function for a level. It is called once per level. */
export function loggerOf(at: (level: LogLevel) => Logger[LogLevel]): Logger {
  return {
    trace: at('trace'),
    debug: at('debug'),
    info: at('info'),
    warn: at('warn'),
    error: at('error'),
    fatal: at('fatal'),
  };
}
