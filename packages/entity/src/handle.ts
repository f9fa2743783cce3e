import { mustHaveOnly, optionInvalid, System } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import {
  type BackupSource,
  type ClientHost,
  type Lifetime,
  limitedCall,
  type MemberGroup,
  ReplicatedHandle,
  type RequestOptions,
  unsupported,
} from '@troupe/service-kit';
import { CoordinatorLink } from './coordinator-link.ts';
import type { AnyEntityDefinition } from './define-entity.ts';
import { stopped } from './errors.ts';
import { STUCK_AFTER } from './invoker.ts';
import type {
  CoordinatorMessage,
  Description,
  KeysPage,
  KeysQuery,
  NodeLoad,
  SetAsideCommand,
  StuckHandler,
} from './protocol.ts';
import { mustBeKey, timeoutOf } from './ref.ts';
import { Router } from './router.ts';
import type { SetAsideMessage } from './set-aside.ts';
import type { OpenEntityStore } from './store/entity-store.ts';

/** Options of `entities.setAside`. The timeout applies to each page. */
export interface SetAsideOptions extends RequestOptions {
  /** Lists only the messages of this entity. Without it, the records of all entities of the definition are read. */
  readonly key?: string;
}

/** Options of `entities.stuck`. */
export interface StuckOptions extends RequestOptions {
  /** How long a handler must have been running, in milliseconds. @default 10000 */
  readonly longerThan?: number;
}

/** A handle to the entities of a process, returned by `start` and `attach`. */
export class Entities extends ReplicatedHandle<ReadonlyMap<string, NodeLoad | Error>> {
  readonly #lifetime: Lifetime;

  /** @internal */
  constructor(lifetime: Lifetime) {
    super(lifetime);
    this.#lifetime = lifetime;
  }

  /** @internal Returns what this process runs, or undefined if its entities are not running. */
  static describe(host: ClientHost): Promise<Description | undefined> {
    return askCoordinator<Description | undefined>(host, { op: 'entity-describe' }).catch(() => undefined);
  }

  /**
   * Lists the keys that have a saved state, in the order of their UTF-16 code units. It activates no entity. The timeout
   * applies to each page of keys.
   */
  keys(definition: AnyEntityDefinition, options: RequestOptions = { timeout: Infinity }): AsyncIterable<string> {
    return this.#keys(definition, 'state', options);
  }

  /** Lists the reliable messages whose handlers failed, by key and then oldest first. It activates their entities. */
  async *setAside(definition: AnyEntityDefinition, options: SetAsideOptions = {}): AsyncIterable<SetAsideMessage> {
    mustHaveOnly('entities.setAside', options, ['key', 'timeout', 'signal']);
    const { key: only, ...limits } = options;
    for await (const key of only === undefined ? this.#keys(definition, 'setAside', limits) : [only]) {
      const next = (after: string): Promise<SetAsideMessage[]> =>
        this.#command(definition, key, { op: 'list', after }, limits);
      for (let page = await next(''); page.length > 0; page = await next(page.at(-1)?.id as string)) yield* page;
    }
  }

  /**
   * Runs the handler of a message that was set aside. If it succeeds, the message is removed in the same save.
   *
   * @returns false if the entity has no such message, for example because an earlier retry succeeded
   * @throws (rejects) The handler's error, after which the message is still set aside.
   */
  retry(definition: AnyEntityDefinition, key: string, id: string, options: RequestOptions = {}): Promise<boolean> {
    return this.#command(definition, key, { op: 'retry', id }, options);
  }

  /** Deletes a message that was set aside. @returns whether it existed */
  discard(definition: AnyEntityDefinition, key: string, id: string, options: RequestOptions = {}): Promise<boolean> {
    return this.#command(definition, key, { op: 'discard', id }, options);
  }

  /** Lists the handlers in this process that have been awaiting for a long time, longest first. */
  async stuck(options: StuckOptions = {}): Promise<readonly StuckHandler[]> {
    mustHaveOnly('entities.stuck', options, ['longerThan', 'timeout', 'signal']);
    const { longerThan = STUCK_AFTER, ...limits } = options;
    if (typeof longerThan !== 'number' || !(longerThan >= 0))
      throw optionInvalid('longerThan', '0 ms or more', longerThan);
    return await this.#call('entities.stuck', limits, () => ({ op: 'entity-stuck', longerThan }));
  }

  /** Returns the number of active entities and of shards on each node of this process, or the error from asking it. */
  status(options: RequestOptions = {}): Promise<ReadonlyMap<string, NodeLoad | Error>> {
    return this.#call('entities.status', options, (timeout) => ({
      op: 'entity-status',
      timeout: Math.min(1_000, timeout / 2),
    }));
  }

  /** @deprecated Use `status`. */
  async load(): Promise<ReadonlyMap<string, NodeLoad>> {
    const loads = await this.#call<Map<string, NodeLoad | Error>>('entities.load', { timeout: Infinity }, () => ({
      op: 'entity-status',
      timeout: undefined,
    }));
    for (const load of loads.values()) if (load instanceof Error) throw load;
    return loads as Map<string, NodeLoad>;
  }

  /** @internal */
  protected backupSource(): BackupSource {
    const { backup } = this.#store('back up');
    if (backup !== undefined) return backup;
    throw unsupported(this.name, 'back up', 'only a directory or a Raft store can be. Use pg_dump for PostgreSQL');
  }

  /** @internal */
  protected async memberGroups(): Promise<readonly MemberGroup[]> {
    const { group } = this.#store('change the members of');
    if (group !== undefined) return [group];
    throw unsupported(this.name, 'change the members of', 'their store does not run on Raft');
  }

  #store(action: string): Pick<OpenEntityStore, 'backup' | 'group'> {
    const { host, isClosed } = this.#lifetime;
    if (isClosed) throw stopped();
    if (host.node !== 'main')
      throw unsupported(this.name, action, 'the store is open on the main thread. Call it there');
    return kernelOf(host).use(CoordinatorLink).coordinator?.store as OpenEntityStore;
  }

  async *#keys(
    definition: AnyEntityDefinition,
    having: KeysQuery['having'],
    options: RequestOptions,
  ): AsyncIterable<string> {
    const type = typeOf(definition);
    const next = (after: string | undefined): Promise<KeysPage> =>
      this.#call('entities.keys', options, () => ({ op: 'entity-keys', type, after, having }));
    for (let page = await next(undefined); page.last !== undefined; page = await next(page.last)) yield* page.keys;
  }

  async #command<T>(
    definition: AnyEntityDefinition,
    key: string,
    payload: SetAsideCommand,
    options: RequestOptions,
  ): Promise<T> {
    const { host, isClosed } = this.#lifetime;
    const kernel = kernelOf(host);
    mustBeKey(key);
    mustHaveOnly('a call to entities', options, ['timeout', 'signal']);
    if (payload.op !== 'list' && (typeof payload.id !== 'string' || !/^[\w-]{1,64}$/.test(payload.id)))
      throw optionInvalid('id', 'the id of a set-aside message', payload.id);
    if (isClosed) throw stopped();
    const request = {
      type: typeOf(definition),
      key,
      kind: null,
      payload,
      requestId: undefined,
      timeout: timeoutOf(kernel, options),
    };
    return (await kernel.use(Router).call(request, options.signal)).value as T;
  }

  async #call<T>(what: string, options: RequestOptions, message: (timeout: number) => CoordinatorMessage): Promise<T> {
    const { host, isClosed } = this.#lifetime;
    if (isClosed) throw stopped();
    return await limitedCall(host, what, options, (timeout) => askCoordinator<T>(host, message(timeout)));
  }
}

const kernelOf = ({ owner }: ClientHost): BareKernel => (owner instanceof System ? owner : owner.cell).kernel;

async function askCoordinator<T>(host: ClientHost, message: CoordinatorMessage): Promise<T> {
  return (await kernelOf(host).use(Router).coordinator.call(0, message)) as T;
}

function typeOf(definition: AnyEntityDefinition): string {
  if (typeof definition?.name !== 'string')
    throw optionInvalid('the definition', 'one made by defineEntity', definition);
  return definition.name;
}
