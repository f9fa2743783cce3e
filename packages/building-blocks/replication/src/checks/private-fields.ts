/** Reads the private fields of instances, which only Node's inspector can. */
import type { Runtime, Session } from 'node:inspector';

/** A request takes a fraction of a millisecond, so a comparison reads no further instances after this many. */
const REQUESTS_MAX = 500;
const GROUP = 'troupe';
const SLOT = 'troupe.privateFields';
const SLOT_SOURCE = `globalThis[Symbol.for('${SLOT}')]`;

interface Slot {
  instance?: object;
  instances?: readonly object[];
  values?: unknown[];
}

/** One comparison's access to private fields. Dispose of it afterwards. */
export class PrivateFields implements Disposable {
  /** By prototype. */
  readonly #names = new Map<unknown, readonly string[] | undefined>();
  readonly #slot: Slot = {};
  #requestsLeft = REQUESTS_MAX;
  #connection: { readonly session: Session; readonly slot: string } | null | undefined;

  /**
   * Returns the names of the private fields of an instance's class, or undefined for a native object. That is also so in
   * a runtime or under permissions without the inspector.
   */
  namesOf(instance: object): readonly string[] | undefined {
    return this.#names.getOrInsertComputed(Object.getPrototypeOf(instance), (prototype) => {
      try {
        const names = this.#read(instance).map(([name]) => name);
        return names.length === 0 && isNative(prototype) ? undefined : names;
      } catch {
        return undefined;
      }
    });
  }

  /** Returns the fields of each instance of one class in turn. The list ends early if the requests are used up. */
  valuesOf(instances: readonly object[], names: readonly string[]): readonly unknown[] {
    const values: unknown[] = [];
    const length = instances.length * names.length;
    // A REPL's script may name any private field, but only outside blocks and functions.
    const next = `${SLOT_SOURCE}.instances[${SLOT_SOURCE}.values.length / ${names.length}]`;
    const fields = names.map((name) => `${next}.${name}`).join();
    const expression = `while (${SLOT_SOURCE}.values.length < ${length}) ${SLOT_SOURCE}.values.push(${fields});`;
    const { session } = this.#connect();
    for (; values.length < length && this.#requestsLeft > 0; this.#requestsLeft--) {
      Object.assign(this.#slot, { instances, values });
      // The script runs immediately, although its reply comes later.
      this.#withGlobalSlot(() => session.post('Runtime.evaluate', { expression, replMode: true }));
      if (values.length === length) continue;
      // It stops at an instance that lacks a field, or whose class and base class declare the same name.
      const read = this.#read(instances[values.length / names.length] as object);
      values.push(...names.map((_, at) => read[at]?.[1]));
    }
    return values;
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

  #connect(): { readonly session: Session; readonly slot: string } {
    if (this.#connection === null) throw new Error('The inspector is not available.');
    if (this.#connection !== undefined) return this.#connection;
    this.#connection = null;
    const session = new (process.getBuiltinModule('node:inspector').Session)();
    session.connect();
    const { result } = this.#withGlobalSlot(() =>
      post<Runtime.EvaluateReturnType>(session, 'Runtime.evaluate', { expression: SLOT_SOURCE }),
    );
    return (this.#connection = { session, slot: result.objectId as string });
  }

  /** The inspector can only name an object that an expression reaches, so the slot is a global for a moment. */
  #withGlobalSlot<Result>(evaluate: () => Result): Result {
    Reflect.set(globalThis, Symbol.for(SLOT), this.#slot);
    try {
      return evaluate();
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
