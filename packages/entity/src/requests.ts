/** The calls with a `requestId` that an entity remembers, so that a repeated one is not applied twice. */

import { isTroupeError } from '@troupe/protocol';
import { entityError, nameOf } from './errors.ts';
import { type Answer, Outcome } from './protocol.ts';
import { decodeValue, encodeValue, type Request } from './record.ts';

const REQUESTS_KEPT = 64;
const REPLY_BYTES_MAX = 2 ** 18;
const DISCARDED = new Uint8Array(0);

/** Adds a call. The oldest replies are discarded if all do not fit, but their ids are kept. */
export function remember(requests: readonly Request[], id: string, reply: unknown): readonly Request[] {
  const all: Request[] = [...requests.slice(1 - REQUESTS_KEPT), [id, encodeReply(reply)]];
  let bytes = 0;
  for (let at = all.length - 1; at >= 0; at--) {
    const [each, { length }] = all[at] as Request;
    if (bytes + length > REPLY_BYTES_MAX) all[at] = [each, DISCARDED];
    else bytes += length;
  }
  return all;
}

/** Returns the answer to a call that is repeated. */
export function answerAgain([id, reply]: Request, { type, key }: { type: { name: string }; key: string }): Answer {
  if (reply.length > 0) return [Outcome.Value, decodeValue(reply)];
  const message = `${nameOf(type.name, key)} has already applied the request ${JSON.stringify(id)}, but its reply was too large to keep. Read the state instead.`;
  return [
    Outcome.Error,
    entityError('TROUPE_ENTITY_REPLY_DISCARDED', message, { type: type.name, key, requestId: id }),
  ];
}

function encodeReply(reply: unknown): Uint8Array {
  try {
    return encodeValue('reply', reply);
  } catch (error) {
    if (isTroupeError(error, 'TROUPE_ENTITY_TOO_LARGE')) return DISCARDED;
    throw error;
  }
}
