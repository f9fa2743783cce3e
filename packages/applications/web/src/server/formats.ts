/** The two formats of requests without a session: plain JSON, and oRPC's, which `troupe/client` uses. */

import { StandardRPCSerializer } from '@orpc/client/standard';
import { ORPCError } from '@orpc/server';
import { type Failure, serializer, type Update } from '../contract.ts';
import { statusOf } from './failures.ts';

export interface Format {
  reply(value: unknown): unknown;
  failure(failure: Failure): unknown;
  /** Returns server-sent events. Without updates, that is a heartbeat. */
  events(updates: readonly Update[]): string;
}

const rpc = new StandardRPCSerializer(serializer);
const toJson = (value: unknown): unknown => serializer.serialize(value)[0];

export const RPC: Format = {
  reply: (value) => rpc.serialize([value]),
  failure: (data) =>
    rpc.serialize(new ORPCError(data.code, { status: statusOf(data), message: data.message, data }).toJSON()),
  events: (updates) => `event: message\ndata: ${JSON.stringify(rpc.serialize(updates))}\n\n`,
};

export const PLAIN: Format = {
  reply: toJson,
  failure: toJson,
  events: (updates) => (toJson(updates) as Update[]).map(plainEvent).join('') || ':\n\n',
};

/** The answer to a body that cannot be decoded. Its code is oRPC's, as in every release. */
export const RPC_MALFORMED: unknown = rpc.serialize(
  new ORPCError('BAD_REQUEST', { message: 'The input is malformed.' }).toJSON(),
);

/** Returns undefined if the body cannot be decoded. */
export function rpcInputOf(body: unknown): unknown {
  try {
    return rpc.deserialize(body) ?? {};
  } catch {
    return undefined;
  }
}

/** A key that is not validly percent-encoded is taken literally. */
export function decodeKey(key: string): string {
  try {
    return decodeURIComponent(key);
  } catch {
    return key;
  }
}

function plainEvent({ value, cursor, isDone, error }: Update): string {
  if (error !== undefined) return `event: error\ndata: ${JSON.stringify(error)}\n\n`;
  if (isDone) return 'event: done\ndata: null\n\n';
  return `${cursor === undefined ? '' : `id: ${cursor}\n`}${value ? `data: ${JSON.stringify(value[0])}` : ':'}\n\n`;
}
