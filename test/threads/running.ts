/** Creates systems for tests, with captured logs and awaitable events. */

import { loggerOf } from '@troupe/actors';
import { type CreateOptions, createSystem, type Logger, type LogLevel, type System, type SystemEvent } from 'troupe';

export interface LogRecord {
  readonly level: LogLevel;
  readonly fields: Readonly<Record<string, unknown>>;
  readonly text: string | undefined;
}

export interface Running extends AsyncDisposable {
  readonly system: System;
  readonly events: readonly SystemEvent[];
  readonly log: readonly LogRecord[];
  /** Resolves with the next matching event. */
  event<T extends SystemEvent['type']>(
    type: T,
    matches?: (event: SystemEvent & { type: T }) => boolean,
  ): Promise<SystemEvent & { type: T }>;
}

export async function running(options: CreateOptions): Promise<Running> {
  const log: LogRecord[] = [];
  const events: SystemEvent[] = [];
  const waiting: ((event: SystemEvent) => void)[] = [];
  const system = await createSystem({ handleSigterm: false, logger: recorder(log), ...options });
  system.onEvent((event) => {
    events.push(event);
    for (const tell of [...waiting]) tell(event);
  });
  return {
    system,
    events,
    log,
    event: (type, matches = () => true) =>
      new Promise((resolve) => {
        const tell = (event: SystemEvent): void => {
          if (event.type !== type || !matches(event as never)) return;
          waiting.splice(waiting.indexOf(tell), 1);
          resolve(event as never);
        };
        waiting.push(tell);
      }),
    [Symbol.asyncDispose]: () => system[Symbol.asyncDispose](),
  };
}

function recorder(log: LogRecord[]): Logger {
  return loggerOf((level) => (fields, text) => log.push({ level, fields, text }));
}

/** Resolves with a promise's value, or with the code of its error. */
export const settled = async (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(
    (value) => value,
    (error) => (error as { code?: unknown }).code ?? error,
  );
