/** Entity definitions and their types. */

import {
  actorError,
  type EntitySource,
  mustBeObject,
  mustHaveOnly,
  optionInvalid,
  type ProtocolOf,
} from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import type { EntityContext } from './context.ts';
import { type EntityRef, refMaker } from './ref.ts';

/** A handler of an entity. Its return value is the reply to an ask. */
export type EntityHandler<S> = { handle(state: S, payload: unknown, ctx: EntityContext<S>): unknown }['handle'];

/** The third argument of `defineEntity`. */
export interface EntitySpec<S, On> {
  /** Returns the state of a key that has none saved. It must be synchronous, and depend only on the key. */
  readonly init: (key: string) => S;
  /**
   * The handlers by kind, each of the form `(state, payload, ctx)`. They run one at a time and change `state` in place.
   * An async generator is a stream, which sees saved state only.
   */
  readonly on: On;
  /** The handlers that change nothing. They get a copy of the saved state, and may run while another handler awaits. */
  readonly readOnly?: readonly (keyof NoInfer<On> & string)[];
  /** The version of the state's shape, a positive integer. @default 1 */
  readonly version?: number;
  /** Converts a state that was saved with an earlier `version`. The result is saved with the next change. */
  // biome-ignore lint/suspicious/noExplicitAny: the shape depends on the version
  readonly migrate?: (state: any, version: number) => NoInfer<S>;
  /** How long an entity stays in memory without a message, in milliseconds. @default 120000 */
  readonly idle?: number;
  /** With `false`, nothing is stored: the state is lost when the entity is passivated or moved. @default true */
  readonly durable?: boolean;
}

/** An entity definition, as returned by `defineEntity`. P is its protocol. */
export interface EntityDefinition<P> extends EntitySource<EntityRef<P>> {
  /** The name under which its entities are stored. */
  readonly name: string;
  /** The URL of the module that contains the definition. */
  readonly url: string;
}

/** A definition with any protocol. */
// biome-ignore lint/suspicious/noExplicitAny: any protocol
export type AnyEntityDefinition = EntityDefinition<any>;

type Run = (state: unknown, payload: unknown, ctx: unknown) => unknown;

export interface Handler {
  readonly run: Run;
  readonly mode: 'write' | 'read' | 'stream';
}

/** The runtime form of a definition. */
export interface EntityType extends AnyEntityDefinition {
  readonly init: (key: string) => unknown;
  readonly handlers: ReadonlyMap<string, Handler>;
  readonly version: number;
  readonly migrate: ((state: unknown, version: number) => unknown) | undefined;
  readonly idle: number;
  readonly durable: boolean;
}

const SPEC_KEYS = ['init', 'on', 'readOnly', 'version', 'migrate', 'idle', 'durable'];
const AsyncGeneratorFunction = Object.getPrototypeOf(async function* () {}).constructor;
/** The definitions that this thread has loaded, by `url#name`. */
const types = new Map<string, EntityType>();

export const findEntityType = (url: string, name: string): EntityType | undefined => types.get(`${url}#${name}`);

/**
 * Defines a type of entity: an actor for each key, whose state is saved before it replies. Call it at the top level of a
 * module, and pass the result to `startEntities`.
 *
 * @param meta The module's `import.meta`.
 * @param name The name under which the entities are stored: up to 128 letters, digits, dots, dashes or underscores.
 * @throws TROUPE_DEFINITION_INVALID, TROUPE_OPTION_INVALID
 * @example
 * ```ts
 * export const Cart = defineEntity(import.meta, 'Cart', {
 *   init: () => ({ items: [] as string[] }),
 *   on: {
 *     add: (state, item: string) => state.items.push(item),
 *     items: (state) => state.items,
 *   },
 * });
 * ```
 */
export function defineEntity<S, On extends Record<string, EntityHandler<S>>>(
  meta: Pick<ImportMeta, 'url'>,
  name: string,
  spec: EntitySpec<S, On>,
): EntityDefinition<ProtocolOf<On>> {
  const invalid = (expected: string): Error =>
    actorError(
      'TROUPE_DEFINITION_INVALID',
      `Cannot define the entity ${String(name).slice(0, 128)}: expected ${expected}.`,
    );
  if (typeof meta?.url !== 'string') throw invalid('import.meta as the first argument');
  if (typeof name !== 'string' || !/^[\w.-]{1,128}$/.test(name))
    throw invalid('a name of up to 128 letters, digits, dots, dashes or underscores');
  mustBeObject('the third argument of defineEntity', spec);
  mustHaveOnly('an entity', spec, SPEC_KEYS);
  const { init, on, readOnly = [], version = 1, migrate, idle = 120_000, durable = true } = spec;
  if (typeof init !== 'function') throw invalid('init to be a function');
  if (typeof on !== 'object' || on === null || !Object.values(on).every((run) => typeof run === 'function'))
    throw invalid('on to be an object of functions');
  if (!Array.isArray(readOnly) || !readOnly.every((kind) => Object.hasOwn(on, kind)))
    throw invalid('readOnly to list handlers in on');
  if (migrate !== undefined && typeof migrate !== 'function') throw invalid('migrate to be a function');
  if (!Number.isSafeInteger(version) || version < 1) throw optionInvalid('version', 'a positive integer', version);
  if (typeof idle !== 'number' || !(idle > 0)) throw optionInvalid('idle', 'a positive number of milliseconds', idle);
  if (typeof durable !== 'boolean') throw optionInvalid('durable', 'true or false', durable);
  const handlers = new Map<string, Handler>();
  for (const [kind, run] of Object.entries(on as unknown as Record<string, Run>))
    handlers.set(kind, {
      run,
      mode: run instanceof AsyncGeneratorFunction ? 'stream' : readOnly.includes(kind) ? 'read' : 'write',
    });
  const refOn: (kernel: BareKernel, key: string) => never = refMaker(name, handlers);
  const type: EntityType = { name, url: meta.url, init, handlers, version, migrate, idle, durable, refOn };
  types.set(`${meta.url}#${name}`, type);
  return type;
}
