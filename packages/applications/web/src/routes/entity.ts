import { optionInvalid, type System } from '@troupe/actors';
import {
  type EntityDefinition,
  eventCursor,
  followEvents,
  followView,
  type SavedEvent,
  type ViewInput,
  type ViewValue,
} from '@troupe/entity';
import { AFTER, type EntityType, type StreamReader } from '@troupe/entity/internal';
import type { Route } from '../contract.ts';
import type { Handler, HandlerRoutes, UntypedRef } from './actor.ts';
import { callRoute, guardOf, liveItems, type RouteInput, streamRoute } from './route.ts';
import type { Schema } from './schema.ts';
import { SharedLogs } from './shared-logs.ts';

/** Where a client begins to follow an event log. By default, that is the oldest event that is kept. */
export interface EventsStart {
  /** Begins after the event with this cursor. */
  readonly after?: string | undefined;
  /** Without `after`, begins with this many of the latest events. */
  readonly last?: number | undefined;
}

/** Makes routes to entities with the protocol `P`, the events `E` and the views `V`. */
export interface EntityRoutes<User, P, E, V> extends HandlerRoutes<User, P> {
  /** Exposes the saved event log. A client gets each event once and in order, or TROUPE_ENTITY_CURSOR_EXPIRED. */
  events(): Route<'follow', EventsStart | undefined, SavedEvent<E>>;
  /** Exposes one of the definition's views. A client gets its value now and after each change. */
  view<K extends keyof V, Input = undefined, Parsed = undefined>(
    name: K,
    ...input: RouteInput<User, Input, Parsed, ViewInput<V[K]>>
  ): Route<'follow', NoInfer<Input>, ViewValue<V[K]>>;
}

const EVENTS_START: Schema = {
  '~standard': {
    validate(input) {
      const value = input ?? {};
      const { after = '', last = 0, ...others } = value as EventsStart;
      const isValid = typeof value === 'object' && typeof after === 'string' && Number.isSafeInteger(last) && last >= 0;
      if (isValid && Object.keys(others).length === 0) return { value };
      return { issues: [{ message: 'Expected { after: a cursor } or { last: a number of events }' }] };
    },
    jsonSchema: {
      input: () => ({
        type: 'object',
        properties: { after: { type: 'string' }, last: { type: 'integer', minimum: 0 } },
      }),
    },
  },
};

export function entityRoutes(
  system: System,
  definition: EntityDefinition<unknown, unknown, Record<Handler, (state: never, input: unknown) => unknown>>,
  authorize: unknown,
): object {
  const target = `entity/${definition?.name}`;
  const refOf = (key: string) => system.entity(definition, key);
  const untyped = (key: string): UntypedRef => refOf(key) as never;
  function mustHave(verb: keyof UntypedRef, handler: Handler): void {
    if (handler in untyped('')[verb]) return;
    throw optionInvalid('the handler', `a ${verb === 'ask' ? 'handler' : 'stream'} of ${definition.name}`, handler);
  }
  const streaming =
    (verb: 'follow' | 'stream') =>
    (handler: Handler, ...input: unknown[]) => {
      mustHave('stream', handler);
      const route = streamRoute(verb, guardOf(target, authorize, input), ({ key, payload }, signal) => {
        const reader = untyped(key).stream[handler](payload, { signal }) as StreamReader;
        const subscribed = Promise.withResolvers<void>();
        reader.onRead = subscribed.resolve;
        return liveItems(reader, subscribed.promise);
      });
      return { ...route, isLive: true };
    };
  return {
    ask(handler: Handler, ...input: unknown[]) {
      mustHave('ask', handler);
      const route = callRoute(guardOf(target, authorize, input), ({ key, payload }, settings) => {
        const { timeout, requestId, after, onSent } = settings;
        const reply = untyped(key).ask[handler](payload, { timeout, requestId, [AFTER]: after });
        onSent?.();
        return reply;
      });
      const isWriter = (definition as unknown as EntityType).handlers.get(handler)?.mode === 'write';
      return { ...route, writer: isWriter ? handler : undefined };
    },
    stream: streaming('stream'),
    follow: streaming('follow'),
    events() {
      // This throws if the definition has no log, and opens nothing.
      followEvents(refOf(''));
      const logs = new SharedLogs((key, after) => followEvents(refOf(key), { after }));
      const guard = guardOf(target, authorize, [EVENTS_START]);
      return streamRoute('follow', guard, ({ key, payload }, signal, cursor) =>
        logs.follow(key, signal, async () => {
          const start = payload as EventsStart;
          let after = cursor ?? start.after;
          if (start.last !== undefined) after ??= await eventCursor(refOf(key), { back: start.last, signal });
          // This throws if the cursor is malformed.
          followEvents(refOf(key), { after });
          return after;
        }),
      );
    },
    view(name: Handler, ...input: unknown[]) {
      followView(refOf(''), name, { input: undefined });
      return streamRoute('follow', guardOf(target, authorize, input), async function* ({ key, payload }, signal) {
        const values = followView(refOf(key), name, { input: payload, signal });
        yield {};
        for await (const value of values) yield { value: [value], replaces: true };
      });
    },
  };
}
