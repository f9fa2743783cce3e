/** The bodies of the frames that PBFT itself does not define. */

/** The version of the link protocol. */
export const LINK_VERSION = 1;
/** The size limits of the bodies, in bytes. */
export const BYTES_MAX = { hello: 1_024, failure: 2_048, report: 64 << 10 } as const;
const FAILURE_LENGTH_MAX = 500;

/** The beginnings of the rejections that only another roster can fix. They are part of the link protocol. */
export const FOREIGN = {
  entry: 'the roster has no entry with this name and key',
  group: 'the group or the roster differs',
} as const;

/** The first frame on a connection. TLS proves the key, and this names the roster entry that must have it. */
export interface Hello {
  readonly version: number;
  /** The group's name and the id of its roster. */
  readonly group: string;
  readonly name: string;
  readonly role: 'replica' | 'client';
}

export function encodeReport(value: unknown): Uint8Array {
  function replace(this: Record<string, unknown>, key: string, converted: unknown): unknown {
    const original = this[key];
    return original instanceof Uint8Array ? { base64: Buffer.from(original).toString('base64') } : converted;
  }
  return Buffer.from(JSON.stringify(value, replace));
}

/**
 * @param hasBytes whether to restore byte arrays, which makes parsing much slower
 * @throws unless the body is JSON
 */
export function decodeReport(body: Uint8Array, hasBytes = false): unknown {
  const revive = (_key: string, value: { readonly base64?: unknown } | null): unknown =>
    typeof value?.base64 === 'string' ? Buffer.from(value.base64, 'base64') : value;
  return JSON.parse(Buffer.from(body).toString(), hasBytes ? revive : undefined);
}

export const encodeFailure = (reason: string): Uint8Array => Buffer.from(reason.slice(0, FAILURE_LENGTH_MAX));

/** The text is a peer's, and will appear in logs. */
export const decodeFailure = (body: Uint8Array): string => Buffer.from(body).toString().replace(/\p{C}/gu, '?');
