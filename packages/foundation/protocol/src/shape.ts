/** Shapes, which group the types of a core. */
import type { Name } from './name.ts';

/**
 * All the types that a core uses. `Core<S>`, `Event<S>` and `Effects<S>` take the same shape, so an operator computes
 * one type instead of fifteen. Use `Shape` to declare one.
 */
export interface CoreShape {
  /**
   * The plain data passed to `init`. Operators intersect the options of their parts, so one flat object serves them
   * all.
   */
  Options: unknown;
  /** The state that `fold` builds from the surviving records. */
  Durable: unknown;
  /** The core's in-memory state: plain data that `step` owns and may mutate. */
  State: unknown;
  /** The messages that this core exchanges with its peers on other nodes. */
  Message: unknown;
  /** The names of the core's timers. */
  Timer: Name;
  /** The names that match a persist, an apply or a lower request with its result. */
  Token: Name;
  /** One atomic durable write. */
  Record: unknown;
  /** The requests that the layer above, or the application, can make. */
  Request: unknown;
  /** The replies to those requests. */
  Reply: unknown;
  /** The notifications that this core sends to the layer above. */
  Indication: unknown;
  /** The commands that this core passes to the local state machine. */
  Command: unknown;
  /** The results of those commands. */
  Result: unknown;
  /** The requests that this core makes to the layer below. */
  LowerRequest: unknown;
  /** The replies from the layer below. */
  LowerReply: unknown;
  /** The notifications from the layer below. */
  LowerIndication: unknown;
}

/**
 * Builds a `CoreShape` from only the types that a core uses. Omitted types become `never`, which removes their events
 * and makes their effects uncallable. `Options` defaults to `object`.
 */
export type Shape<Given extends Partial<CoreShape>> = {
  [K in keyof CoreShape]: K extends keyof Given ? Given[K] : K extends 'Options' ? object : never;
};

/** The shape of an arbitrary core, for code that handles cores without inspecting their data. */
// biome-ignore lint/suspicious/noExplicitAny: the types are erased on purpose.
export type AnyShape = { [K in keyof CoreShape]: K extends 'Timer' | 'Token' ? Name : any };
