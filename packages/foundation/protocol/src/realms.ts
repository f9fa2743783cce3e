/**
 * Recognizes the built-in objects of other realms. Each `vm` context has its own `Object`, `Array` and `Map`, so a
 * comparison of prototypes fails for its objects. Under Jest, that includes the result of `response.json()`.
 */

const { getOwnPropertyDescriptor, getPrototypeOf } = Object;

/** The classes that every realm has its own copy of, and that hold data. */
const DATA_CLASS = /^(?:Object|Map|Set|Date|RegExp|DataView|\w*(?:Array|ArrayBuffer|Error))$/;
/**
 * Jest replaces these globals with the classes of the outer realm. The engine still uses this realm's own, for example
 * for the buffer of a `Float32Array`, so those count as another realm's.
 */
const REPLACED_CLASS = /^(?:Uint8Array|\w*ArrayBuffer)$/;
const NATIVE_FUNCTION = /^function (\w+)\(\) \{\s*\[native code\]\s*\}$/;

const counterparts = new WeakMap<object, object>();

/** Returns the prototype of an object. A built-in prototype of another realm is replaced by that of this realm. */
export function localPrototypeOf(value: object): object | null {
  const prototype = getPrototypeOf(value) as object | null;
  if (prototype === Object.prototype || prototype === null) return prototype;
  let local = counterparts.get(prototype);
  if (local === undefined) counterparts.set(prototype, (local = counterpartOf(prototype) ?? prototype));
  return local;
}

function counterpartOf(prototype: object): object | undefined {
  const type: unknown = getOwnPropertyDescriptor(prototype, 'constructor')?.value;
  if (typeof type !== 'function') return undefined;
  const name = NATIVE_FUNCTION.exec(Function.prototype.toString.call(type))?.[1];
  if (name === undefined || !DATA_CLASS.test(name) || type.prototype !== prototype) return undefined;
  if (!REPLACED_CLASS.test(name) && Object.prototype.isPrototypeOf.call(Object.prototype, prototype)) return undefined;
  return (Reflect.get(globalThis, name) as { readonly prototype: object } | undefined)?.prototype;
}

/** Like `instanceof`, but also true for a direct instance of the same built-in class of another realm. */
export function isBuiltIn<T>(value: object, type: abstract new (...args: never[]) => T): value is T & object {
  return value instanceof type || localPrototypeOf(value) === type.prototype;
}
