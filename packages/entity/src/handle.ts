import { optionInvalid, System } from '@troupe/actors';
import { type ClientHost, type Lifetime, limitedCall, type RequestOptions, ServiceHandle } from '@troupe/service-kit';
import type { AnyEntityDefinition } from './define-entity.ts';
import { stopped } from './errors.ts';
import type { CoordinatorMessage, Description, NodeLoad } from './protocol.ts';
import { Router } from './router.ts';

const KEYS_PAGE = 1_000;

/** A handle to the entities of a process, returned by `start` and `attach`. */
export class Entities extends ServiceHandle<ReadonlyMap<string, NodeLoad | Error>> {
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
  async *keys(definition: AnyEntityDefinition, options: RequestOptions = { timeout: Infinity }): AsyncIterable<string> {
    const type = definition?.name;
    if (typeof type !== 'string') throw optionInvalid('the definition', 'one made by defineEntity', definition);
    const next = (after: string | undefined): Promise<readonly string[]> =>
      this.#call('entities.keys', options, () => ({ op: 'entity-keys', type, after, limit: KEYS_PAGE }));
    for (let page = await next(undefined); page.length > 0; page = await next(page.at(-1))) yield* page;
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

  async #call<T>(what: string, options: RequestOptions, message: (timeout: number) => CoordinatorMessage): Promise<T> {
    const { host, isClosed } = this.#lifetime;
    if (isClosed) throw stopped();
    return await limitedCall(host, what, options, (timeout) => askCoordinator<T>(host, message(timeout)));
  }
}

async function askCoordinator<T>({ owner }: ClientHost, message: CoordinatorMessage): Promise<T> {
  const { kernel } = owner instanceof System ? owner : owner.cell;
  return (await kernel.use(Router).coordinator.call(0, message)) as T;
}
