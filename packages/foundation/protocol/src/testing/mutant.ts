/** Bug injection for cores. */
import type { Core } from '../core.ts';
import type { Effects } from '../effects.ts';
import type { Event } from '../event.ts';
import type { CoreShape } from '../shape.ts';

/** Hooks that change the behaviour of a core. See `mutate`. */
export interface Mutation<S extends CoreShape> {
  /** Runs before each step. Returns the event to deliver instead, or `undefined` to skip the step. */
  readonly event?: (event: Event<S>, state: S['State'], out: Effects<S>) => Event<S> | undefined;
  /** Returns replacements for some of the `out` methods during a step. */
  readonly out?: (out: Effects<S>, state: S['State'], event: Event<S>) => Partial<Effects<S>>;
  /** Runs after each step. */
  readonly after?: (event: Event<S>, state: S['State'], out: Effects<S>) => void;
}

/** Returns a variant of `core` with an injected bug, to test that a checker detects it. */
export function mutate<S extends CoreShape>(
  core: Core<S>,
  { event: before, out: change, after }: Mutation<S>,
): Core<S> {
  const { fold } = core;
  return {
    name: `mutated ${core.name}`,
    ...(fold && { fold: (durable, record) => fold.call(core, durable, record) }),
    init: (options, durable) => core.init(options, durable),
    step(state, given, out) {
      const event = before === undefined ? given : before(given, state, out);
      if (event === undefined) return;
      core.step(state, event, change === undefined ? out : overrideEffects(out, change(out, state, event)));
      after?.(event, state, out);
    },
  };
}

/** Returns effects that behave like `out`, except for the given methods. */
export function overrideEffects<S extends CoreShape>(out: Effects<S>, methods: Partial<Effects<S>>): Effects<S> {
  return {
    send: (to, message, after) => out.send(to, message, after),
    setTimer: (timer, delay) => out.setTimer(timer, delay),
    cancelTimer: (timer) => out.cancelTimer(timer),
    persist: (token, record) => out.persist(token, record),
    forget: (token) => out.forget(token),
    apply: (command, token) => out.apply(command, token),
    reply: (id, reply) => out.reply(id, reply),
    indicate: (indication) => out.indicate(indication),
    request: (request, token) => out.request(request, token),
    choose: (label, n) => out.choose(label, n),
    buggify: (label) => out.buggify(label),
    ignore: (reason) => out.ignore(reason),
    ...methods,
  };
}
