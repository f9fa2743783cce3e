/** The form of the functions that replace Node's APIs in simulated code. */
import type { AnyFunction } from '../guards/guards.ts';
import type { SimThread } from './sim-thread.ts';
import type { VirtualNode } from './virtual-node.ts';

/** One intercepted call. */
export interface Call<Self = unknown> {
  readonly node: VirtualNode;
  readonly thread: SimThread;
  readonly self: Self;
  /** Calls the real function with the same receiver. */
  readonly original: AnyFunction;
}

export type StandIn = (call: Call<never>, ...args: never[]) => unknown;

/** Stand-ins for guarded APIs, by their names in `guarded-apis.ts`. */
export type StandIns = Readonly<Record<string, StandIn>>;

/** A stand-in for a function that has no guard. It is installed for the duration of a run. */
export type Patch = readonly [holder: object, name: string, standIn: StandIn];

/** Allows calls of the real functions, whose timers or jobs are adopted when Node.js creates them. */
export function allowed(prefix: string, names: readonly string[]): StandIns {
  const forward = ({ original }: Call, ...args: unknown[]): unknown => original(...args);
  return Object.fromEntries(names.map((name) => [`${prefix}${name}`, forward]));
}

/** Gives one object its own methods and accessors, in place of those that it has or inherits. */
export function override(target: object, members: object): void {
  Object.defineProperties(target, Object.getOwnPropertyDescriptors(members));
}

/** Reads a field that Node.js or a library keeps under a symbol that it does not export. */
export function privateField<T>(holder: object, name: string): T | undefined {
  const key = Object.getOwnPropertySymbols(holder).find(({ description }) => description === name);
  return key && Reflect.get(holder, key);
}
