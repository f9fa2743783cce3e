/** Lets a read see the state without a copy, and rejects its changes. */
import { TroupeError } from '@troupe/protocol';
import { copyValue, isBuiltIn, isRecord } from '@troupe/protocol/internal';

type Collection = Map<unknown, unknown> | Set<unknown>;

/** A scan through proxies takes twenty times as long, and a larger one would hold up heartbeats. */
const OBJECTS_MAX = 20_000;

/** The view of one read. Objects, arrays, maps and sets are proxies. Other values, such as dates, are copied on access. */
export class ReadView implements ProxyHandler<object> {
  /** Set if the read has tried to change the state. */
  violation: TroupeError | undefined;
  /** Set if the read has been interrupted, because it visits too many objects. */
  isExhausted = false;
  readonly #handler: string;
  readonly #views = new Map<unknown, object>();
  /** Filled on demand, because few reads use an object as a key. */
  #originals: Map<unknown, unknown> | undefined;

  constructor(handler: string) {
    this.#handler = handler;
  }

  readonly of = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null) return value;
    let view = this.#views.get(value);
    if (view !== undefined) return view;
    this.isExhausted = this.#views.size >= OBJECTS_MAX;
    if (this.isExhausted) throw new RangeError('The read is too large for a view, and runs again.');
    // A proxy cannot replace the fields of a frozen target.
    if (Array.isArray(value)) view = new Proxy(Object.isExtensible(value) ? value : [...value], this);
    else if (isRecord(value)) view = new Proxy(Object.isExtensible(value) ? value : { ...value }, this);
    else view = isCollection(value) ? this.#viewOfCollection(value) : (copyValue(value) as object);
    this.#views.set(value, view);
    this.#originals?.set(view, value);
    return view;
  };

  get(target: object, key: string | symbol): unknown {
    // A sort reads every element before it writes one.
    if (key === 'sort' && Array.isArray(target)) return () => this.set();
    return this.of((target as Record<string | symbol, unknown>)[key]);
  }

  set(): never {
    const message = `The read '${this.#handler}' tried to change the state. Move it to 'on', or change a copy, such as the result of toSorted().`;
    throw (this.violation = new TroupeError('TROUPE_PROTOCOL_HANDLER_FAILED', message, {
      data: { handler: this.#handler },
    }));
  }

  readonly defineProperty: () => never = this.set;
  readonly deleteProperty: () => never = this.set;
  readonly setPrototypeOf: () => never = this.set;
  readonly preventExtensions: () => never = this.set;

  #originalOf(key: unknown): unknown {
    if (typeof key !== 'object' || key === null) return key;
    this.#originals ??= new Map(this.#views.entries().map(([original, view]) => [view, original]));
    return this.#originals.get(key) ?? key;
  }

  #viewOfCollection(collection: Collection): object {
    const reject = () => this.set();
    const view: object = new Proxy(collection, {
      set: reject,
      defineProperty: reject,
      get: (_, key) => {
        const member: unknown = Reflect.get(collection, key);
        if (typeof member !== 'function' || Object.hasOwn(Object.prototype, key)) return member;
        return (...args: unknown[]) => this.#call(collection, view, member as () => unknown, args);
      },
    });
    return view;
  }

  #call(
    collection: Collection,
    view: object,
    method: (...args: unknown[]) => unknown,
    [first, second]: unknown[],
  ): unknown {
    const { of } = this;
    switch (method.name) {
      case 'get':
      case 'has':
        return of(method.call(collection, this.#originalOf(first)));
      case 'keys':
      case 'values':
        return (method.call(collection) as IteratorObject<unknown>).map(of);
      case 'entries':
        return collection.entries().map(([key, value]) => [of(key), of(value)]);
      case 'forEach':
        for (const [key, value] of collection.entries())
          (first as typeof method).call(second, of(value), of(key), view);
        return undefined;
      default:
        // The other methods of a set, such as `union`, only read it.
        if (isBuiltIn(collection, Map) || ['add', 'delete', 'clear'].includes(method.name)) this.set();
        return method.call(new Set(collection.values().map(of)), first);
    }
  }
}

const isCollection = (value: object): value is Collection => isBuiltIn(value, Map) || isBuiltIn(value, Set);
