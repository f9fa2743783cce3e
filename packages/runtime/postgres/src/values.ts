/** The parameters and results of Troupe's own statements, whatever parsers the application has given to `pg`. */

import type { PostgresClient } from './options.ts';

const [BOOLEAN, BYTEA, SMALLINT, INTEGER] = [16, 17, 21, 23];
const PARSERS = new Map<number, (text: string) => unknown>([
  [BOOLEAN, (text) => text === 't'],
  [BYTEA, parseBytea],
  [SMALLINT, Number],
  [INTEGER, Number],
]);
const types = { getTypeParser: (type: number) => PARSERS.get(type) ?? String };

/**
 * Runs a statement on any `pg` client, and resolves with its rows, or with those of the last of several statements.
 * `boolean`, `bytea`, `smallint` and `integer` are parsed. All other types, including `bigint`, are strings. Do not select
 * a float, whose text depends on the server's `extra_float_digits`.
 *
 * @param timeout In milliseconds. By default, the client's `query_timeout` applies.
 * @param name Prepares the statement under this name, unless the client has done so before.
 */
export async function queryOn<Row>(
  client: PostgresClient,
  text: string,
  values: readonly unknown[] = [],
  timeout?: number,
  name?: string,
): Promise<Row[]> {
  // A query cannot opt out of its client's `binary` option, with which `pg` corrupts bytes.
  const settings = client as { binary?: boolean };
  const { binary } = settings;
  if (binary) settings.binary = false;
  try {
    const result = await client.query<Row>({ name, text, values, types, query_timeout: timeout } as never);
    return Array.isArray(result) ? result.at(-1).rows : result.rows;
  } finally {
    if (binary) settings.binary = binary;
  }
}

/** Encodes a `bytea[]` parameter in the binary format, which takes half the bytes of text. Undefined becomes NULL. */
export function byteaArray(elements: readonly (Uint8Array | undefined)[]): Uint8Array {
  // The number of dimensions, whether NULL may occur, the element type, the length and the lower bound.
  const header = [1, 1, BYTEA, elements.length, 1];
  const size = elements.reduce((sum, element) => sum + 4 + (element?.length ?? 0), 4 * header.length);
  const bytes = Buffer.allocUnsafe(size);
  let offset = 0;
  for (const field of header) offset = bytes.writeInt32BE(field, offset);
  for (const element of elements) {
    offset = bytes.writeInt32BE(element?.length ?? -1, offset);
    if (element === undefined) continue;
    bytes.set(element, offset);
    offset += element.length;
  }
  return bytes;
}

/** Reads both formats of the setting `bytea_output`. */
function parseBytea(text: string): Buffer {
  if (text.startsWith('\\x')) return Buffer.from(text.slice(2), 'hex');
  const unescaped = text.replaceAll(/\\(\\|[0-7]{3})/g, (_, code: string) =>
    code === '\\' ? code : String.fromCharCode(Number.parseInt(code, 8)),
  );
  return Buffer.from(unescaped, 'latin1');
}
