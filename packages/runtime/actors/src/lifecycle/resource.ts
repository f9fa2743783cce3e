/**
 * Resources are database clients, sockets and other objects that an actor uses but cannot keep in its state, because
 * they cannot be copied into a snapshot and must be closed.
 */

import { mustBeFunction, mustHaveOnly, optionInvalid } from '../diagnostics/option.ts';
import { actorError } from '../errors.ts';

/** The second argument of `defineResource`. */
export interface ResourceSpec<R> {
  /**
   * - `actor`: each actor has its own instance, which is closed after the actor's `stopped` hook, also on a restart.
   * - `node`: the actors on a node share one instance, which is closed after all actors have stopped.
   */
  readonly scope: 'actor' | 'node';
  /** Creates the instance, and may be async. `key` is the second argument of `ctx.resource`, such as a URL or a path. */
  open(key: string): R;
  /** Releases the instance, and may be async. Defaults to its `Symbol.asyncDispose` or `Symbol.dispose` method. */
  close?(resource: Awaited<R>): unknown;
}

/** A resource definition, as returned by `defineResource`. Pass it to `ctx.resource`. */
export interface Resource<R> extends ResourceSpec<R> {
  /** The name that identifies the resource in logs and in the report of `drain`. */
  readonly name: string;
}

const defined = new WeakSet<object>();

/**
 * Defines a resource that Troupe opens on first use and closes on shutdown, such as a database client or a socket.
 * Handlers get it with `ctx.resource`. It is not part of any snapshot, so a restored actor opens it again.
 *
 * @param name Identifies the resource in logs.
 * @throws TROUPE_OPTION_INVALID if an argument is invalid.
 * @example
 * ```ts
 * import { DatabaseSync } from 'node:sqlite';
 *
 * const database = defineResource('database', {
 *   scope: 'node',
 *   open: (path) => new DatabaseSync(path),
 *   close: (client) => client.close(),
 * });
 *
 * export const Clock = defineActor(import.meta, 'Clock', {
 *   init: (path: string) => ({ path }),
 *   on: {
 *     today: ({ path }, _: void, ctx) => ctx.resource(database, path).prepare('select date() as day').get(),
 *   },
 * });
 * ```
 */
export function defineResource<R>(name: string, spec: ResourceSpec<R>): Resource<R> {
  if (typeof name !== 'string' || name === '') throw optionInvalid('the name of a resource', 'a string', name);
  mustHaveOnly('a resource', spec, ['scope', 'open', 'close']);
  if (spec.scope !== 'actor' && spec.scope !== 'node') throw optionInvalid('scope', "'actor' or 'node'", spec.scope);
  mustBeFunction('open', spec.open);
  if (spec.close !== undefined) mustBeFunction('close', spec.close);
  const resource = Object.freeze({ name, ...spec });
  defined.add(resource);
  return resource;
}

/** Validates the arguments of `ctx.resource`. @throws TROUPE_OPTION_INVALID */
export function checkResource(resource: Resource<unknown>, key: unknown): void {
  if (!defined.has(resource)) throw optionInvalid('the resource', 'a result of defineResource', resource);
  if (typeof key !== 'string') throw optionInvalid('the key of a resource', 'a string', key);
}

interface Opened {
  readonly resource: Resource<unknown>;
  /** The result of `open`, which may be a promise. */
  readonly result: unknown;
}

/** The open resources of one incarnation or one node. */
export class ResourceSet {
  private readonly byResource = new Map<Resource<unknown>, Map<string, Opened>>();
  /** In the order of opening. */
  private readonly opened = new Set<Opened>();
  private readonly onCloseError: (name: string, error: unknown) => void;
  private closed: Promise<void> | undefined = undefined;
  private isClosed = false;

  constructor(onCloseError: (name: string, error: unknown) => void) {
    this.onCloseError = onCloseError;
  }

  /** The names of the resources that have not finished closing. */
  get closing(): readonly string[] {
    return [...this.opened].map(({ resource }) => resource.name);
  }

  /** Returns the instance for a key, and calls `open` if there is none. A failed open is tried again by the next call. */
  get<R>(resource: Resource<R>, key: string, open: () => R): R {
    if (this.isClosed) throw actorError('TROUPE_STOPPED', `Cannot use the resource '${resource.name}': it is closed.`);
    const byKey = this.byResource.get(resource) ?? new Map<string, Opened>();
    const known = byKey.get(key);
    if (known !== undefined) return known.result as R;
    const opened = { resource, result: open() };
    this.byResource.set(resource, (this.byResource.get(resource) ?? byKey).set(key, opened));
    this.opened.add(opened);
    if (isThenable(opened.result))
      opened.result.then(undefined, () => {
        this.byResource.get(resource)?.delete(key);
        this.opened.delete(opened);
      });
    return opened.result;
  }

  /** Closes the resources in reverse order of opening. Never rejects. @returns undefined if none is open */
  close(): Promise<void> | undefined {
    this.isClosed = true;
    if (this.opened.size > 0) this.closed ??= this.closeAll();
    return this.closed;
  }

  private async closeAll(): Promise<void> {
    for (const opened of [...this.opened].reverse()) {
      const { resource, result } = opened;
      try {
        const instance = isThenable(result) ? await result : result;
        await (resource.close === undefined ? dispose(instance) : resource.close(instance));
      } catch (error) {
        // An open that failed has already been reported to its caller.
        if (this.opened.has(opened)) this.onCloseError(resource.name, error);
      }
      this.opened.delete(opened);
    }
  }
}

const isThenable = (value: unknown): value is PromiseLike<unknown> =>
  typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function';

function dispose(instance: unknown): unknown {
  const disposable = instance as Partial<AsyncDisposable & Disposable> | null | undefined;
  return (disposable?.[Symbol.asyncDispose] ?? disposable?.[Symbol.dispose])?.call(instance);
}
