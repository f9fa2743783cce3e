/** Reads the private fields of instances, which only Node's inspector can. */
import type { Runtime, Session } from 'node:inspector';
import { isInstance } from '@troupe/protocol';
import { isRecord } from '@troupe/protocol/internal';
import type { Work } from './fallback.ts';

const GROUP = 'troupe';
const SLOT = 'troupe.privateFields';
const SLOT_SOURCE = `globalThis[Symbol.for('${SLOT}')]`;

/** What the inspector's scripts can reach. */
interface Slot {
  instance?: object;
  values?: unknown[];
  /** The index of the instance's names in `#lists`. It is undefined unless the work waits for the values. */
  list?: number | undefined;
  /** Continues the work, and returns whether it waits for further values. */
  resume?(values: unknown[]): boolean;
}

/** One comparison's access to private fields. Dispose of it afterwards. */
export class PrivateFields implements Disposable {
  /** By prototype. */
  readonly #names = new Map<unknown, readonly string[] | undefined>();
  /** The names of each class whose values have been requested, and their indexes. */
  readonly #lists = new Map<readonly string[], number>();
  readonly #slot: Slot = {};
  #connection: { readonly session: Session; readonly slot: string } | null | undefined;

  /**
   * Returns the names of the private fields of an instance of an unregistered class. It returns undefined for any other value,
   * for a native object without such fields, and in a runtime or under permissions without the inspector.
   */
  namesOf(instance: unknown): readonly string[] | undefined {
    if (typeof instance !== 'object' || instance === null || isRecord(instance) || isInstance(instance))
      return undefined;
    return this.#names.getOrInsertComputed(Object.getPrototypeOf(instance), (prototype) => {
      if (ArrayBuffer.isView(instance) || (isBuiltInClass(prototype) && isNative(prototype))) return undefined;
      try {
        const names = this.#read(instance).map(([name]) => name);
        return names.length === 0 && isNative(prototype) ? undefined : names;
      } catch {
        return undefined;
      }
    });
  }

  /** Only work that `serve` runs may call it. @param names the result of `namesOf` */
  *valuesOf(instance: object, names: readonly string[]): Work<readonly unknown[]> {
    if (names.length === 0) return [];
    this.#slot.instance = instance;
    this.#slot.list = this.#lists.getOrInsert(names, this.#lists.size);
    yield;
    return this.#slot.values as unknown[];
  }

  /**
   * Runs work that calls `valuesOf`. A request to the inspector takes a fraction of a millisecond, so one script supplies all
   * values until the work pauses.
   */
  *serve<T>(work: Work<T>): Work<T> {
    const slot = this.#slot;
    let step = work.next();
    let failure: { readonly error: unknown } | undefined;
    const resume = (values: unknown[]): boolean => {
      slot.values = values;
      slot.list = undefined;
      try {
        step = work.next();
      } catch (error) {
        failure = { error };
      }
      return slot.list !== undefined;
    };
    slot.resume = resume;
    for (; !step.done; yield) {
      if (slot.list === undefined) step = work.next();
      if (slot.list !== undefined) this.#supply();
      // The script stops at a new class, at an instance that lacks a field, and at a name that a base class also declares.
      if (slot.list !== undefined) resume(this.#read(slot.instance as object).map(([, value]) => value));
      if (failure !== undefined) throw failure.error;
    }
    return step.value;
  }

  [Symbol.dispose](): void {
    this.#connection?.session.disconnect();
  }

  #supply(): void {
    // A REPL's script may name any private field, but only outside blocks and functions.
    const cases = [...this.#lists].map(
      ([names, list]) =>
        `${SLOT_SOURCE}.list === ${list} ? [${names.map((name) => `${SLOT_SOURCE}.instance.${name}`)}] : `,
    );
    const expression = `while (${SLOT_SOURCE}.list < ${cases.length} && ${SLOT_SOURCE}.resume(${cases.join('')}[]));`;
    const { session } = this.#connect();
    // The script runs immediately, although its reply comes later.
    this.#withGlobalSlot(() => session.post('Runtime.evaluate', { expression, replMode: true }));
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
  return isBuiltInClass(prototype) || isNative(parent);
}

const isBuiltInClass = (prototype: unknown): boolean =>
  /\[native code\]\s*}$/.test(`${(prototype as object).constructor}`);

/** A session with its own thread answers synchronously. */
function post<Result>(session: Session, method: string, parameters: object): Result {
  let outcome: { readonly error: Error | null; readonly result: unknown } | undefined;
  session.post(method, parameters, (error, result) => {
    outcome = { error, result };
  });
  if (outcome?.error !== null) throw outcome?.error ?? new Error(`${method} has not answered.`);
  return outcome.result as Result;
}
