/** Registries that modules fill when they load. Simulated threads share a real thread, but can have their own modules. */

/** A simulated thread that has its own copies of the application's modules. */
export interface RegistryScope {
  /** Returns whether the key is `URL` or `URL#name` for a module that each thread must load itself. */
  isPrivate(key: string): boolean;
}

let findScope: (() => RegistryScope | undefined) | undefined;

/** Sets the function that returns the running simulated thread, for the duration of a run. */
export function scopeRegistries(finder: typeof findScope): void {
  findScope = finder;
}

/** Outside a simulation, a plain map. */
export class ThreadRegistry<Value> {
  readonly #shared = new Map<string, Value>();
  readonly #scoped = new WeakMap<RegistryScope, Map<string, Value>>();

  get(key: string): Value | undefined {
    return this.#mapOf(key).get(key);
  }

  has(key: string): boolean {
    return this.#mapOf(key).has(key);
  }

  set(key: string, value: Value): void {
    const scope = findScope?.();
    if (scope !== undefined) this.#own(scope).set(key, value);
    if (scope?.isPrivate(key) !== true) this.#shared.set(key, value);
  }

  delete(key: string): void {
    const scope = findScope?.();
    if (scope !== undefined) this.#own(scope).delete(key);
    this.#shared.delete(key);
  }

  /** The thread's own values come last. */
  values(): Value[] {
    const scope = findScope?.();
    return [...this.#shared.values(), ...(scope === undefined ? [] : this.#own(scope).values())];
  }

  #mapOf(key: string): Map<string, Value> {
    const scope = findScope?.();
    if (scope === undefined) return this.#shared;
    const own = this.#own(scope);
    return own.has(key) || scope.isPrivate(key) ? own : this.#shared;
  }

  #own(scope: RegistryScope): Map<string, Value> {
    let own = this.#scoped.get(scope);
    if (own === undefined) this.#scoped.set(scope, (own = new Map()));
    return own;
  }
}
