/** Reads a request's body. It accepts only JSON: no forms, files or event streams. */

import { isTroupeError } from '@troupe/protocol';
import { invalid, webError } from '../errors.ts';
import type { GatewayRequest } from './options.ts';

/** @param reserve Receives the size of the body so far, and throws if the gateway cannot hold that. */
export async function readBody(
  headers: GatewayRequest['headers'],
  read: () => AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  bytesMax: number,
  reserve: (bytes: number) => void,
): Promise<unknown> {
  const tooLarge = (): Error => webError('TROUPE_WEB_TOO_LARGE', `The body exceeds ${bytesMax} bytes. Send less.`);
  const length = Number(headers['content-length']);
  if (length > bytesMax) throw tooLarge();
  reserve(length || 0);
  if (length === 0) return undefined;
  const source = read();
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  try {
    for await (const chunk of source) {
      bytes += chunk.length;
      if (bytes > bytesMax) break;
      reserve(bytes);
      chunks.push(chunk);
    }
  } catch (error) {
    if (isTroupeError(error)) throw error;
    throw webError('TROUPE_WEB_UNAVAILABLE', 'The body was cut off. Send the request again.');
  }
  if (bytes > bytesMax) throw tooLarge();
  if (bytes > 0 && !/^application\/json\s*(;|$)/i.test(headers['content-type'] ?? ''))
    throw invalid('The body must have the content type application/json. With curl, use --json.');
  return parseJson(Buffer.concat(chunks).toString());
}

export const alreadyRead = (): Error =>
  new Error("The request's body has already been read. Mount the gateway before the body parser.");

export function parseJson(text: string): unknown {
  try {
    return text === '' ? undefined : JSON.parse(text);
  } catch {
    throw invalid('The input is not valid JSON.');
  }
}
