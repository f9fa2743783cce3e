/** Converts a snapshot back to its encoded form, including one that the application has built or modified. */

import type { ValueInspector } from '@troupe/codec';
import { optionInvalid } from '../diagnostics/option.ts';
import { UNKNOWN } from '../nodes/ref-table.ts';
import { DATA, REPLY } from '../nodes/wire.ts';
import { CHILD_DEFAULTS } from '../supervision/policy.ts';
import { keyOf } from './actor-address.ts';
import { type FlightRecord, sparse } from './actor-record.ts';
import { mustBeSnapshot } from './check-snapshot.ts';
import { readContents } from './read-recorded.ts';
import { type Piece, RecordWriter } from './record-writer.ts';
import { RecordedAddresses } from './recorded-refs.ts';
import { isAsRecorded, originOf, type RecordedNode, type RecordedSnapshot, snapshotOf } from './recorded-snapshot.ts';
import { channelOf } from './snapshot-control.ts';
import { type MessageInFlight, type SystemSnapshot, WITH_STATE_VERSIONS } from './system-snapshot.ts';

/**
 * Returns the encoded form of a snapshot. It reuses the recorded bytes unless the contents have been accessed and so
 * may have changed.
 *
 * @throws TROUPE_SNAPSHOT_INVALID, TROUPE_VALUE_REFUSED
 */
export function recordedOf(snapshot: SystemSnapshot, inspector: ValueInspector): RecordedSnapshot {
  const origin = originOf(snapshot);
  if (origin !== undefined && isAsRecorded(snapshot)) return origin;
  const checked = mustBeSnapshot(snapshot);
  // States may contain refs to nodes that had exited. Only the original recording lists those nodes.
  return recordValue(checked, origin?.names ?? checked.nodes.map(({ name }) => name), inspector);
}

function recordValue(snapshot: SystemSnapshot, names: readonly string[], inspector: ValueInspector): RecordedSnapshot {
  const { kind, id, takenAt, nodes, definitions, actors, channels, identityPrefixes } = snapshot;
  const version = actors.some((actor) => (actor.version ?? 1) > 1) ? WITH_STATE_VERSIONS : snapshot.version;
  const references = new RecordedAddresses(names, definitions);
  const numbers = new Map(definitions.map(({ key }, number) => [key, number]));
  const detailsOf = new Map(snapshot.details?.map(({ node, id, ...details }) => [keyOf({ node, id }), { details }]));
  const record = (node: string): readonly Piece[] => {
    const pieces: Piece[] = [];
    const writer = new RecordWriter(inspector, references);
    writer.begin((piece) => pieces.push(piece));
    for (const actor of actors) {
      if (actor.node !== node) continue;
      const own = sparse(actor, numbers.get(actor.definition) as number, CHILD_DEFAULTS);
      writer.write({ ...own, ...detailsOf.get(keyOf(actor)) });
    }
    for (const { from, to, lane, messages } of channels)
      if (to === node)
        for (const message of messages) {
          const channel = channelOf(names.indexOf(from), lane === 'messages' ? DATA : REPLY);
          writer.write({ channel, ...message } satisfies FlightRecord);
        }
    writer.flush();
    return pieces;
  };
  const parts = nodes.map((node): RecordedNode => ({ ...node, definitions, pieces: record(node.name) }));
  return { kind, version, id, takenAt, names, root: 0, policy: CHILD_DEFAULTS, nodes: parts, identityPrefixes };
}

/**
 * Returns a copy of a snapshot with new module URLs, for when modules have moved or it is restored on another machine.
 *
 * @param moved Maps each old module URL to the new one.
 * @throws TROUPE_SNAPSHOT_INVALID, TROUPE_VALUE_REFUSED, TROUPE_OPTION_INVALID
 */
export function relocated(
  snapshot: SystemSnapshot,
  moved: (url: string) => string,
  inspector: ValueInspector,
): SystemSnapshot {
  if (typeof moved !== 'function')
    throw optionInvalid('moved', 'a function that maps old module URLs to new ones', moved);
  const recorded = recordedOf(snapshot, inspector);
  const keyNow = (key: string): string => {
    if (key === UNKNOWN.key) return key;
    const at = key.lastIndexOf('#');
    const url: unknown = moved(key.slice(0, at));
    if (typeof url !== 'string') throw optionInvalid(`the result of moved for ${key.slice(0, at)}`, 'a URL', url);
    return url + key.slice(at);
  };
  const nodes = recorded.nodes.map((node): RecordedNode => {
    const definitions = node.definitions.map((definition) => ({ ...definition, key: keyNow(definition.key) }));
    return { ...node, definitions };
  });
  const keys = new Map(recorded.nodes.flatMap(({ definitions }) => definitions.map(({ key }) => [key, keyNow(key)])));
  // A watched definition may have no actor, and so be missing from the snapshot's list.
  const offerNow = (key: string): string => keys.get(key) ?? (/^file:.+#/.test(key) ? keyNow(key) : key);
  const withOffers = withMovedOffers({ ...recorded, nodes }, offerNow);
  return snapshotOf(withOffers ? recordValue(withOffers, recorded.names, inspector) : { ...recorded, nodes });
}

/** Maps the receptionist's keys, which can be those of definitions. Returns undefined if none changes. */
function withMovedOffers(recorded: RecordedSnapshot, offerNow: (key: string) => string): SystemSnapshot | undefined {
  let hasChanged = false;
  const move = (key: string): string => {
    const now = offerNow(key);
    hasChanged ||= now !== key;
    return now;
  };
  const { kind, version, id, takenAt, nodes, identityPrefixes } = snapshotOf(recorded);
  const snapshot = {
    kind,
    version,
    id,
    takenAt,
    nodes,
    identityPrefixes,
    ...readContents(recorded, { offerNow: move }),
  };
  const moveInFlight = (each: MessageInFlight): MessageInFlight => {
    if (each.type !== 'control' || !['offer', 'withdraw', 'spawn'].includes(each.op)) return each;
    const message = { ...(each.message as { key: string; offer?: string; url?: string }) };
    message.key = move(message.key);
    if (message.offer !== undefined) message.offer = move(message.offer);
    if (message.url !== undefined) message.url = message.key.slice(0, message.key.lastIndexOf('#'));
    return { ...each, message };
  };
  const actors = snapshot.actors.map((actor) => ({
    ...actor,
    offers: actor.offers.map(move),
    watches: actor.watches.map((watch) => ({ ...watch, key: move(watch.key) })),
  }));
  const channels = snapshot.channels.map((channel) => ({ ...channel, messages: channel.messages.map(moveInFlight) }));
  return hasChanged ? { ...snapshot, actors, channels } : undefined;
}
