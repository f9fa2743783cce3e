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
import type { Route } from '../contract.ts';
import type { Handler, HandlerRoutes, UntypedRef } from './actor.ts';
import { callRoute, guardOf, itemsOf, type RouteInput, streamRoute } from './route.ts';
import type { Schema } from './schema.ts';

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
      return streamRoute(verb, guardOf(authorize, input), ({ key, payload }, signal) =>
        itemsOf(untyped(key).stream[handler](payload, { signal })),
      );
    };
  return {
    ask(handler: Handler, ...input: unknown[]) {
      mustHave('ask', handler);
      return callRoute(guardOf(authorize, input), ({ key, payload }, options) =>
        untyped(key).ask[handler](payload, options),
      );
    },
    stream: streaming('stream'),
    follow: streaming('follow'),
    events() {
      // This throws if the definition has no log, and opens nothing.
      followEvents(refOf(''));
      const guard = guardOf(authorize, [EVENTS_START]);
      return streamRoute('follow', guard, async function* ({ key, payload }, signal, cursor) {
        const start = payload as EventsStart;
        let after = cursor ?? start.after;
        if (start.last !== undefined) after ??= await eventCursor(refOf(key), { back: start.last, signal });
        const events = followEvents(refOf(key), { after, signal });
        // A client that is cut off before the first event must resume here, and not count `last` again.
        yield { cursor: after };
        for await (const saved of events) yield { value: [saved], cursor: saved.cursor };
      });
    },
    view(name: Handler, ...input: unknown[]) {
      followView(refOf(''), name, { input: undefined });
      return streamRoute('follow', guardOf(authorize, input), ({ key, payload }, signal) =>
        itemsOf(followView(refOf(key), name, { input: payload, signal }), { replaces: true }),
      );
    },
  };
}
