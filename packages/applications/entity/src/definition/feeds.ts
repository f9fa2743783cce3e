/** The `eventLog` and `views` of a definition. Each becomes a streaming handler with a reserved name. */

import { mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';

/** Options of `eventLog`. */
export interface EventLogOptions {
  /** How many of its latest events each entity keeps: a positive integer, or Infinity. @default 10000 */
  readonly keep?: number;
}

/** The `eventLog` of a definition. E is the type of its events. */
export interface EventLogSpec<E> {
  /** How many of its latest events each entity keeps. */
  readonly keep: number;
  /** @internal Exists only in the type. */
  readonly eventType?: { readonly event: E };
}

/** An event of an entity's log. */
export interface SavedEvent<E> {
  /** An opaque string. Pass it as `after` to continue with the next event. */
  readonly cursor: string;
  /** The value that was passed to `ctx.append`. */
  readonly event: E;
}

/** Computes the part of a state that a reader may see. It must be synchronous, and its result can have up to 1 MiB. */
export type EntityView<S> = { view(state: S, input: unknown): unknown }['view'];

/** The type of a view's second parameter. */
export type ViewInput<View> = View extends (state: never, input: infer Input) => unknown ? Input : never;

/** The type of a view's result. */
export type ViewValue<View> = View extends (...args: never) => infer Value ? Value : never;

/** Without `after`, the stream starts `back` events before the end, and its first page may be empty. */
export interface LogQuery {
  readonly after: string | undefined;
  readonly back: number;
  readonly live: boolean;
}

export interface LogPage {
  /** The cursor that precedes the events. */
  readonly start: string;
  readonly events: readonly SavedEvent<unknown>[];
}

export interface ViewQuery {
  readonly input: unknown;
  /** The digest of the reader's latest value. */
  readonly seen: string | undefined;
}

export type ViewUpdate = readonly [digest: string, value: unknown];

/** The sources that only a stream can read. */
export interface Feeds {
  changes(): AsyncIterable<unknown>;
  events(): AsyncIterable<unknown>;
  log(query: LogQuery): AsyncIterable<LogPage>;
  view(view: EntityView<never>, query: ViewQuery): AsyncIterable<ViewUpdate>;
}

export const LOG_STREAM = '#events';
export const viewStream = (name: string): string => `#view:${name}`;
export const isFeed = (kind: string): boolean => kind === LOG_STREAM || kind.startsWith(viewStream(''));

/**
 * Gives the entities of a definition a saved event log. Handlers write it with `ctx.append`, and `followEvents` reads it.
 *
 * @throws TROUPE_OPTION_INVALID
 * @example
 * ```ts
 * export const Room = defineEntity(import.meta, 'Room', {
 *   init: () => ({}),
 *   eventLog: eventLog<string>({ keep: 1000 }),
 *   on: { say: (_state, text: string, ctx) => ctx.append(text) },
 * });
 * ```
 */
export function eventLog<E = unknown>(options: EventLogOptions = {}): EventLogSpec<E> {
  mustHaveOnly('an event log', options, ['keep']);
  const { keep = 10_000 } = options;
  if (keep !== Infinity && !(Number.isSafeInteger(keep) && keep > 0))
    throw optionInvalid('keep', 'a positive integer or Infinity', keep);
  return { keep };
}

/** Returns the streaming handlers of a log and of views. @throws TROUPE_OPTION_INVALID */
export function feedHandlers(hasLog: boolean, views: Record<string, EntityView<never>> = {}): Record<string, unknown> {
  mustBeObject('views', views);
  const handlers: Record<string, unknown> = hasLog ? { [LOG_STREAM]: logHandler } : {};
  for (const [name, view] of Object.entries(views)) {
    if (typeof view !== 'function' || Symbol.toStringTag in view)
      throw optionInvalid(`the view '${name}'`, 'a synchronous function', view);
    handlers[viewStream(name)] = viewHandler(view);
  }
  return handlers;
}

async function* logHandler(_state: unknown, query: LogQuery, ctx: { readonly feeds: Feeds }): AsyncGenerator<LogPage> {
  yield* ctx.feeds.log(query);
}

const viewHandler = (view: EntityView<never>) =>
  async function* (_state: unknown, query: ViewQuery, ctx: { readonly feeds: Feeds }): AsyncGenerator<ViewUpdate> {
    yield* ctx.feeds.view(view, query);
  };
