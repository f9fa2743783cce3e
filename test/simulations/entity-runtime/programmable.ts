/** An entity whose handlers run the functions of a workload. A payload identifies the function. */
import type { EntityAskOptions, EntityContext, EntityDefinition, EntityRef, EntitySpec } from '@troupe/entity';
import { defineEntityIn, type Namespace } from '@troupe/entity/extension';
import type { Harness } from './harness.ts';

export type Code<S> = (state: S, ctx: EntityContext<S>, argument: unknown) => unknown;
export type Payload = readonly [code: number, argument: unknown];
type Views = Record<string, (state: never, input: unknown) => unknown>;
type Spec<S> = Omit<EntitySpec<S, unknown>, 'on' | 'readOnly'>;

export interface Protocol {
  write(payload: Payload): unknown;
  /** Like `write`, but some deployments lack it. */
  optional(payload: Payload): unknown;
  read(payload: Payload): unknown;
  values(payload: Payload): AsyncGenerator<unknown>;
}

export class Programmable<S> {
  declare definition: EntityDefinition<Protocol, unknown, Views>;
  readonly #harness: Harness;
  readonly #name: string;
  readonly #spec: Spec<S>;
  readonly #codes: Code<S>[] = [];

  constructor(harness: Harness, name: string, spec: Spec<S>) {
    this.#harness = harness;
    this.#name = name;
    this.#spec = spec;
    this.define({});
  }

  /** Replaces the definition for the next start. */
  define(changes: Partial<Spec<S>>, hasOptional = true): void {
    const harness = this.#harness;
    const write = (state: S, [code, argument]: Payload, ctx: EntityContext<S>): unknown =>
      this.#codes[code]?.(state, ctx, argument);
    async function* values(state: S, payload: Payload, ctx: EntityContext<S>): AsyncGenerator<unknown> {
      yield* (await write(state, payload, ctx)) as AsyncIterable<unknown>;
    }
    const on = { write, read: write, values, ...(hasOptional && { optional: write }) };
    const others = harness.definitions.filter((each) => each !== this.definition);
    const spec = { idle: 20_000, ...this.#spec, ...changes, on, readOnly: ['read'] };
    const [name = '', namespace = 'entity'] = this.#name.split(':').reverse();
    this.definition = defineEntityIn(namespace as Namespace, import.meta, name, spec as never) as never;
    harness.definitions = [...others, this.definition];
  }

  ref(key: string): EntityRef<Protocol, unknown, Views> {
    return this.#harness.system.entity(this.definition, key);
  }

  payload(code: Code<S>, argument?: unknown): Payload {
    return [this.#codes.push(code) - 1, argument];
  }

  /** Resolves with the reply, or the code of the error. */
  write(key: string, code: Code<S>, options?: EntityAskOptions): Promise<unknown> {
    return this.#harness.outcome(this.ref(key).ask.write(this.payload(code), options));
  }

  read(key: string, code: Code<S>): Promise<unknown> {
    return this.#harness.outcome(this.ref(key).ask.read(this.payload(code)));
  }

  saved(key: string): S | undefined {
    return this.#harness.store.stateOf(`${this.#name}/${key}`);
  }
}
