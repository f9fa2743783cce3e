/** The `unkeyed` operator, which shares one core among all instances of a `keyed` core. */
import { assertSynchronous } from './assert.ts';
import type { Core } from './core.ts';
import type { Effects } from './effects.ts';
import type { Event } from './event.ts';
import { ForwardingPort } from './hand-over.ts';
import type { AnyShape, CoreShape } from './shape.ts';

/** @internal */
type Below<Field extends string, Key, Value> = [Value] extends [never]
  ? never
  : { readonly key: Key } & { readonly [F in Field]: Value };

/** The shape of the core that `unkeyed` returns. */
export type Unkeyed<S extends CoreShape> = Omit<S, 'Request' | 'Indication' | 'Layers'> & {
  Request: Below<'request', string, S['Request']>;
  Indication: Below<'indication', null, S['Indication']>;
};

/**
 * Adapts `core` to be the shared lower layer of all instances of a `keyed` core. For example, `stack(keyed(consensus),
 * unkeyed(leaderDetector))` lets many consensus instances share one leader detector.
 *
 * Requests reach `core` without their key, and each reply returns to the instance that asked. Indications go to every
 * existing instance. A new instance has missed earlier indications, so `core` should also provide that information on
 * request.
 */
export function unkeyed<S extends CoreShape>(core: Core<S>): Core<Unkeyed<S>> {
  return new UnkeyedCore(core as unknown as Core<AnyShape>) as unknown as Core<Unkeyed<S>>;
}

class UnkeyedCore implements Core<AnyShape> {
  readonly name: string;
  readonly fold?: (durable: unknown, record: unknown) => unknown;
  readonly #core: Core<AnyShape>;
  readonly #port = new AllKeysPort();

  constructor(core: Core<AnyShape>) {
    this.name = `unkeyed(${core.name})`;
    this.#core = core;
    if (core.fold !== undefined) this.fold = (durable, record) => core.fold?.(durable, record);
  }

  init(options: unknown, durable: unknown): unknown {
    return this.#core.init(options, durable);
  }

  step(state: unknown, event: Event<AnyShape>, out: Effects<AnyShape>): void {
    // `id` is the instance's token and contains its key, so the reply still reaches the right instance.
    const plain = event.kind === 'request' ? { ...event, request: event.request.request } : event;
    assertSynchronous(this.#core.step(state, plain, this.#port.onto(out)), this.#core.name);
  }
}

class AllKeysPort extends ForwardingPort {
  protected override tag(field: string, value: unknown): unknown {
    return field === 'indication' ? { key: null, indication: value } : value;
  }
}
