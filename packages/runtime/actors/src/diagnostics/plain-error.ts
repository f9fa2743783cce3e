/** The maximum depth of the `cause` chain that is kept. */
const CAUSES_MAX = 8;

/**
 * Reduces a thrown value to its serializable fields: name, message, stack, code, and the same fields of its causes. Use
 * it when the value itself cannot be sent. Never throws.
 *
 * @param refused The error that explains why the value could not be sent. Its message becomes the `unsent` property.
 */
export function plainError(thrown: unknown, refused?: unknown): Error {
  const plain = serializableCopy(thrown, CAUSES_MAX);
  if (refused !== undefined) Object.assign(plain, { unsent: serializableCopy(refused, 0).message });
  return plain;
}

function serializableCopy(thrown: unknown, causes: number): Error {
  try {
    if (typeof thrown !== 'object' || thrown === null) return new Error(String(thrown));
    // This also handles plain objects, as in `throw { code, message }`.
    const { name = 'Error', message = thrown, stack, code, cause } = thrown as Record<string, unknown>;
    const plain = Object.assign(
      new Error(String(message)),
      typeof code === 'string' || typeof code === 'number' ? { code } : {},
    );
    hide(plain, 'name', String(name));
    if (typeof stack === 'string') plain.stack = stack;
    if (cause instanceof Error && causes > 0) hide(plain, 'cause', serializableCopy(cause, causes - 1));
    else if (typeof cause === 'string') hide(plain, 'cause', cause);
    return plain;
  } catch {
    return new Error('a value was thrown that could not be read');
  }
}

/** Removes a trailing full stop, so that a message can be embedded in another sentence. */
export function clause(message: string): string {
  return message.replace(/\.$/, '');
}

/** Returns the thrown value, or its `plainError` if reading its properties throws, as with some proxies. */
export function readable(thrown: unknown): unknown {
  try {
    if (thrown instanceof Error) void [thrown.name, thrown.message, thrown.cause, (thrown as { code?: unknown }).code];
    return thrown;
  } catch {
    return plainError(thrown);
  }
}

/** Defines a non-enumerable property, like the built-in properties of an error. */
function hide(error: Error, key: string, value: unknown): void {
  Object.defineProperty(error, key, { value, configurable: true, writable: true, enumerable: false });
}
