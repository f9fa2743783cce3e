/**
 * The JSON records that processes exchange outside associations: heartbeats, handshakes, views and status reports. Each
 * names its cluster and its wire version. They are untrusted.
 */

import { isCount } from '@troupe/actors';
import { TroupeError } from '@troupe/protocol';
import { type Heartbeat, type Member, PROCESSES_MAX, type View } from '../../core/membership.ts';
import { clusterError } from '../errors.ts';
import { isName } from '../settings.ts';

/** The version of records, packets and frames. Processes with different versions cannot form a cluster. */
export const WIRE_VERSION = 2;
/** The version of stored views. It is separate, so that a cluster can be upgraded and rolled back with its stream. */
export const VIEW_VERSION = 1;

/** A parsed record whose fields have not been validated. */
export type Fields = Readonly<Record<string, unknown>>;

export const isFields = (value: unknown): value is Fields => typeof value === 'object' && value !== null;

const isIncarnation = (value: unknown): value is string => typeof value === 'string' && /^[0-9a-f]{16}$/.test(value);

export function encodeRecord(cluster: string, fields: object, version = WIRE_VERSION): Buffer {
  return Buffer.from(JSON.stringify({ wire: version, cluster, ...fields }));
}

/**
 * @param oldest The earliest version to accept.
 * @throws TROUPE_CLUSTER_VERSION, TROUPE_CLUSTER_MISMATCH, TROUPE_FRAME_MALFORMED
 */
export function decodeRecord(cluster: string, bytes: Uint8Array, oldest = WIRE_VERSION): Fields {
  let record: unknown;
  try {
    record = JSON.parse(new TextDecoder().decode(bytes));
  } catch {
    throw malformed('record');
  }
  if (!isFields(record)) throw malformed('record');
  const { wire, cluster: theirs } = record;
  if (!isCount(wire)) throw malformed('record');
  if (wire < oldest || wire > WIRE_VERSION) throw wrongVersion(cluster, wire);
  if (!isName(theirs)) throw malformed('record');
  if (theirs === cluster) return record;
  throw clusterError(
    'TROUPE_CLUSTER_MISMATCH',
    `A process of cluster '${theirs}' uses the NATS subjects of cluster '${cluster}'. Check the subject mappings, imports and exports of the NATS account.`,
    { cluster, other: theirs },
  );
}

/** @throws TROUPE_FRAME_MALFORMED */
export function heartbeatOf({ process, incarnation, view, isLast }: Fields): Heartbeat {
  if (!isName(process) || !isIncarnation(incarnation) || !isCount(view)) throw malformed('heartbeat');
  return { process, incarnation, view, isLast: isLast === true };
}

/** @throws TROUPE_FRAME_MALFORMED */
export function viewOf({ number, members }: Fields): View {
  if (!isCount(number) || !Array.isArray(members) || members.length > PROCESSES_MAX) throw malformed('view');
  return Object.freeze({ number, members: Object.freeze(members.map(memberOf)) });
}

/** @throws TROUPE_FRAME_MALFORMED */
export function memberOf(value: unknown): Member {
  if (!isFields(value)) throw malformed('member');
  const { process, incarnation, version, nodes } = value;
  const isValid = isName(process) && isIncarnation(incarnation) && (version === '' || isName(version));
  if (!isValid || !Array.isArray(nodes) || !nodes.every(isName)) throw malformed('member');
  return Object.freeze({ process, incarnation, version, nodes: Object.freeze(nodes) });
}

export function wrongVersion(cluster: string, wire: number): TroupeError {
  return clusterError(
    'TROUPE_CLUSTER_VERSION',
    `A process of cluster '${cluster}' uses wire version ${wire}, but this one uses version ${WIRE_VERSION}. These releases of Troupe cannot share a cluster. Stop all processes of one release before you start the other, or choose another cluster name.`,
    { cluster, version: WIRE_VERSION, other: wire },
  );
}

export function malformed(what: string): TroupeError {
  return new TroupeError('TROUPE_FRAME_MALFORMED', `Received a malformed ${what} from the cluster.`);
}
