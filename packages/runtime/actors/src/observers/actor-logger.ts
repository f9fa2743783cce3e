/** The logger of `ctx.log`. It converts each of pino's call forms to the `(fields, text)` form that hosts accept. */

import { plainError } from '../diagnostics/plain-error.ts';
import type { Logger, LogLevel } from '../host/host.ts';
import { loggerOf } from './logger.ts';

/** The structured fields of a log entry. */
export type LogFields = Readonly<Record<string, unknown>>;

/** Writes a log record. The message may contain pino's placeholders: `%s`, `%d`, `%i`, `%f`, `%j`, `%o` and `%O`. */
export interface LogFunction {
  (message: string, ...values: unknown[]): void;
  /** An error is logged in the field `err`, and its message is the default message. */
  (fieldsOrError: unknown, message?: string, ...values: unknown[]): void;
}

/** The logger of `ctx.log`, which accepts the same calls as a pino logger. */
export interface ActorLogger extends Readonly<Record<LogLevel, LogFunction>> {
  /** Returns a logger that adds `bindings` to every record. */
  child(bindings: LogFields): ActorLogger;
}

/** Returns a logger that writes to `log` and adds `bindings` to every record. */
export function actorLogger(log: Logger, bindings: LogFields): ActorLogger {
  const at =
    (level: LogLevel): LogFunction =>
    (first: unknown, ...rest: unknown[]) => {
      const hasFields = typeof first === 'object' || (first === undefined && rest.length > 0);
      const fields: LogFields = { ...bindings, ...(first instanceof Error ? { err: first } : hasFields && first) };
      const [message, ...values] = hasFields ? rest : [first, ...rest];
      log[level](fields, message === undefined ? defaultMessage(fields) : format(message, values));
    };
  const levels = loggerOf(at) as Record<LogLevel, LogFunction>;
  return Object.assign(levels, { child: (more: LogFields) => actorLogger(log, { ...bindings, ...more }) });
}

function defaultMessage({ err, msg }: LogFields): string | undefined {
  return msg === undefined && err instanceof Error ? plainError(err).message : undefined;
}

/** As in pino, values without a placeholder are ignored. */
function format(message: unknown, values: readonly unknown[]): string {
  if (typeof message !== 'string') return json(message);
  if (values.length === 0) return message;
  let next = 0;
  return message.replace(/%[%sdifjoO]/g, (placeholder) => {
    if (placeholder === '%%') return '%';
    if (next === values.length) return placeholder;
    const value = values[next++];
    if (placeholder === '%i' && typeof value === 'number') return String(Math.floor(value));
    return 'joO'.includes(placeholder[1] as string) ? json(value) : text(value);
  });
}

function text(value: unknown): string {
  try {
    return String(value);
  } catch {
    return '[unprintable]';
  }
}

function json(value: unknown): string {
  try {
    return value instanceof Error ? text(value) : (JSON.stringify(value) ?? text(value));
  } catch {
    return text(value);
  }
}
