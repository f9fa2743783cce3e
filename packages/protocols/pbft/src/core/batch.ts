/**
 * Client requests and the batches in which the primary orders them. A batch is the MessagePack array `[time, frames]`, or
 * `[time, frames, permit]`.
 */

import type { Verifier } from './cryptography.ts';
import { decode } from './frames.ts';
import { pack, unpackArray } from './message-pack.ts';
import { isCount, isDigest, isUnordered, listOf, type MessageOf, REQUESTS_IN_FLIGHT_MAX } from './messages.ts';
import { isPrintable, NAME_LENGTH_MAX, type PbftSettings } from './options.ts';

/** A well-formed request from a known client. Parsing does not authenticate it. */
export interface ClientRequest {
  readonly client: string;
  /** Names the session among those of the client. */
  readonly session: string;
  readonly digest: string;
  readonly message: MessageOf<'request'>;
  /** A signature, one MAC per replica, or the signature followed by the MACs. */
  readonly tags: readonly string[];
  readonly frame: Uint8Array;
  /** Whether the signature is valid. Undefined until it has been checked. */
  hasValidSignature: boolean | undefined;
}

/**
 * `accepted`: a correct replica has validated the batch. The limits and the list of clients do not apply to it, because
 * they may have changed since.
 */
export type Origin = 'new' | 'accepted';

/** Client requests that are ordered together under one sequence number. */
export interface Batch {
  readonly digest: string;
  readonly time: number;
  readonly requests: readonly ClientRequest[];
  readonly bytes: Uint8Array;
  /** Each replica's signature of `consentDigest`, in the order of `nodes`. It allows the group to skip a checkpoint. */
  readonly permit?: readonly string[];
}

const isSignatures = listOf(isDigest);

/** The size limit of one request frame, and of all request frames in a batch together. */
export function requestFrameBytesMax({ requestBytesMax, nodes }: PbftSettings): number {
  return requestBytesMax + 1_024 + nodes.length * 136;
}

export function batchBytesMax(settings: PbftSettings): number {
  const permitBytes = (NAME_LENGTH_MAX + 2) * settings.nodes.length;
  return requestFrameBytesMax(settings) + 5 * settings.batchRequestsMax + permitBytes + 32;
}

/** Returns what a replica signs to consent to the rule in `checkpoint-interval.ts`. */
export function consentDigest({ group }: PbftSettings, verifier: Verifier): string {
  return verifier.digest(pack(['skip checkpoints 1', group]));
}

/** Decodes and validates a client's request frame, without authenticating it. Returns undefined if it is invalid. */
export function parseRequest(
  bytes: unknown,
  settings: PbftSettings,
  verifier: Verifier,
  origin: Origin = 'new',
): ClientRequest | undefined {
  const isNew = origin === 'new';
  if (!(bytes instanceof Uint8Array) || (isNew && bytes.length > requestFrameBytesMax(settings))) return undefined;
  const frame = decode(bytes, settings.group);
  if (frame?.message.kind !== 'request') return undefined;
  const { sender: client, message, tags } = frame;
  const { length: replicas } = settings.nodes;
  const inFlight = message.timestamp - message.acknowledged;
  const isValid =
    (!isNew || (settings.clients.includes(client) && message.operation.length <= settings.requestBytesMax)) &&
    (settings.authentication === 'mac'
      ? tags.length === replicas
      : tags.length === 1 || tags.length === 1 + replicas) &&
    // These strings are encoded again, in checkpoints and digests. Malformed UTF-8 might not survive that unchanged.
    isPrintable(message.instance) &&
    tags.every(isPrintable) &&
    message.epoch < Number.MAX_SAFE_INTEGER &&
    inFlight >= 0 &&
    inFlight < REQUESTS_IN_FLIGHT_MAX;
  if (!isValid) return undefined;
  const session = `${message.epoch}/${message.instance}`;
  return {
    client,
    session,
    digest: verifier.digest(frame.body),
    message,
    tags,
    frame: bytes,
    hasValidSignature: undefined,
  };
}

/** Encodes requests as one batch and computes its digest. */
export function makeBatch(
  time: number,
  requests: readonly ClientRequest[],
  verifier: Verifier,
  permit?: readonly string[],
): Batch {
  const bytes = pack([time, requests.map(({ frame }) => frame), ...(permit ? [permit] : [])]);
  return batchOf(time, requests, bytes, verifier, permit);
}

export function parseBatch(
  bytes: Uint8Array,
  settings: PbftSettings,
  verifier: Verifier,
  origin: Origin = 'new',
): Batch | undefined {
  const isNew = origin === 'new';
  const values = !isNew || bytes.length <= batchBytesMax(settings) ? unpackArray(bytes) : undefined;
  if (values?.length !== 2 && values?.length !== 3) return undefined;
  const [time, frames, permit] = values;
  if (permit !== undefined && !isPermit(permit, settings, verifier)) return undefined;
  if (!isCount(time) || !Array.isArray(frames) || (isNew && frames.length > settings.batchRequestsMax))
    return undefined;
  const requests: ClientRequest[] = [];
  for (const frame of frames) {
    const request = parseRequest(frame, settings, verifier, origin);
    if (request === undefined || isUnordered(request.message.mode)) return undefined;
    requests.push(request);
  }
  return batchOf(time, requests, bytes, verifier, permit);
}

function isPermit(value: unknown, settings: PbftSettings, verifier: Verifier): value is readonly string[] {
  if (!isSignatures(value) || value.length !== settings.nodes.length) return false;
  const digest = consentDigest(settings, verifier);
  return settings.nodes.every((node, i) => verifier.verify(node, digest, value[i] as string));
}

/** Hashes the requests' digests instead of their bytes, so that each operation is hashed only once. */
function batchOf(
  time: number,
  requests: readonly ClientRequest[],
  bytes: Uint8Array,
  verifier: Verifier,
  permit: readonly string[] | undefined,
): Batch {
  const hashed = [time, requests.map(({ digest, tags }) => [digest, tags])];
  if (permit === undefined) return { digest: verifier.digest(pack(hashed)), time, requests, bytes };
  return { digest: verifier.digest(pack([...hashed, permit])), time, requests, bytes, permit };
}
