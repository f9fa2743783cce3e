/** Reads the private fields of instances, which only Node's inspector can. */
import type { Runtime, Session } from 'node:inspector';

/** Each instance takes a fraction of a millisecond, so further ones of its class are not read. */
const INSTANCES_MAX = 2_000;
const GROUP = 'troupe';
const SLOT = 'troupe.privateFields';

interface Slot {
  instance?: object;
  values?: unknown[];
}

/** One comparison's access to private fields. Dispose of it afterwards. */
export class PrivateFields implements Disposable {
  /** By prototype. A class without private fields has no instances left. */
  readonly #left = new Map<unknown, number>();
  readonly #slot: Slot = {};
  #connection: { readonly session: Session; readonly slot: string } | null | undefined;

  /**
   * Returns each private field's name and its values in two instances of one class, or undefined if they are native
   * objects. That is also so in a runtime or under permissions without the inspector.
   */
  pairsOf(one: object, other: object): (readonly [name: string, one: unknown, other: unknown])[] | undefined {
    const prototype: unknown = Object.getPrototypeOf(one);
    const left = this.#left.get(prototype) ?? INSTANCES_MAX;
    if (left <= 0) return left === 0 ? [] : undefined;
    try {
      const [first, second] = [this.#read(one), this.#read(other)];
      const isOpaque = first.length === 0 && isNative(prototype);
      this.#left.set(prototype, isOpaque ? -1 : first.length === 0 ? 0 : left - 1);
      return isOpaque ? undefined : first.map(([name, value], at) => [name, value, second[at]?.[1]]);
    } catch {
      this.#left.set(prototype, -1);
      return undefined;
    }
  }

  [Symbol.dispose](): void {
    this.#connection?.session.disconnect();
  }

  #read(instance: object): (readonly [string, unknown])[] {
    const { session, slot } = this.#connect();
    const call = (functionDeclaration: string, given: object[] = []) =>
      post<Runtime.CallFunctionOnReturnType>(session, 'Runtime.callFunctionOn', {
        objectId: slot,
        functionDeclaration,
        arguments: given,
        objectGroup: GROUP,
      }).result;
    this.#slot.instance = instance;
    const { objectId } = call('function () { return this.instance; }');
    const { privateProperties = [] } = post<{ privateProperties?: Runtime.PropertyDescriptor[] }>(
      session,
      'Runtime.getProperties',
      { objectId, ownProperties: true, nonIndexedPropertiesOnly: true },
    );
    const fields = privateProperties.flatMap(({ name, value }) => (value === undefined ? [] : [{ name, value }]));
    const values = fields.map(({ value: { objectId, unserializableValue, value } }) =>
      objectId !== undefined ? { objectId } : unserializableValue !== undefined ? { unserializableValue } : { value },
    );
    call('function (...values) { this.values = values; }', values);
    post(session, 'Runtime.releaseObjectGroup', { objectGroup: GROUP });
    return fields.map(({ name }, at) => [name, this.#slot.values?.[at]]);
  }

  /** The inspector can only name an object that an expression reaches, so the slot is a global for a moment. */
  #connect(): { readonly session: Session; readonly slot: string } {
    if (this.#connection === null) throw new Error('The inspector is not available.');
    if (this.#connection !== undefined) return this.#connection;
    this.#connection = null;
    const session = new (process.getBuiltinModule('node:inspector').Session)();
    session.connect();
    Reflect.set(globalThis, Symbol.for(SLOT), this.#slot);
    try {
      const expression = `globalThis[Symbol.for('${SLOT}')]`;
      const { result } = post<Runtime.EvaluateReturnType>(session, 'Runtime.evaluate', { expression });
      return (this.#connection = { session, slot: result.objectId as string });
    } finally {
      Reflect.deleteProperty(globalThis, Symbol.for(SLOT));
    }
  }
}

/** Whether a class is, or extends, one that may hold a resource outside its fields. */
function isNative(prototype: unknown): boolean {
  const parent: unknown = prototype && Object.getPrototypeOf(prototype);
  if (parent === null || prototype === WeakMap.prototype || prototype === WeakSet.prototype) return false;
  return /\[native code\]\s*}$/.test(`${(prototype as object).constructor}`) || isNative(parent);
}

/** A session with its own thread answers synchronously. */
function post<Result>(session: Session, method: string, parameters: object): Result {
  let outcome: { readonly error: Error | null; readonly result: unknown } | undefined;
  session.post(method, parameters, (error, result) => {
    outcome = { error, result };
  });
  if (outcome?.error !== null) throw outcome?.error ?? new Error(`${method} has not answered.`);
  return outcome.result as Result;
}
