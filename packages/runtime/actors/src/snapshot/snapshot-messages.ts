/** How the control messages of snapshots and restores are validated and handled. */

import { isPrefixes } from '../naming/routee-identities.ts';
import type { MessageSpecs } from '../nodes/control.ts';
import { flag, listOf, object, optional, pair, policy, record, text } from '../nodes/control-check.ts';
import { DATA, isCount, isId, REPLY } from '../nodes/wire.ts';
import type { Restoring } from './restoring.ts';
import { isAbortReason, isShortText, type RestoreMessage, type SnapshotMessage } from './snapshot-control.ts';
import type { Snapshots } from './snapshots.ts';

const id = ['id', isShortText] as const;
const definitions = listOf(
  record([
    ['key', text],
    ['kinds', listOf(text)],
    ['streams', listOf(isCount)],
  ]),
);
const head = record([
  ['id', isId],
  ['key', text],
  ['name', optional(text)],
  ['parent', pair],
  ['policy', policy],
  ['behaviours', listOf(text)],
]);
const encoded = record([
  ['id', isId],
  ['bytes', (bytes) => ArrayBuffer.isView(bytes)],
]);
const order = record([
  ['children', listOf(isCount)],
  [
    'offers',
    listOf(
      record([
        ['key', text],
        ['actors', listOf(isCount)],
      ]),
    ),
  ],
]);

export function snapshotMessages(snapshots: Snapshots): MessageSpecs<SnapshotMessage> {
  return {
    'snapshot-marker': {
      fields: [
        id,
        ['initiator', isCount],
        ['nodes', listOf(isCount)],
        ['bytesMax', isCount],
        ['onlyIdle', flag],
        ['atOnce', flag],
      ],
      throwsIfBusy: true,
      handle: (from, marker) => snapshots.onMarker(from, REPLY, marker),
      handleInOrder: (from, marker) => snapshots.onMarker(from, DATA, marker),
    },
    'snapshot-part': {
      fields: [id, ['definitions', definitions], ['piece', object]],
      throwsIfBusy: true,
      handle: (from, part) => snapshots.onPart(from, part),
    },
    'snapshot-done': {
      fields: [
        id,
        ['pieces', isCount],
        ['lastId', isCount],
        ['root', isCount],
        ['order', optional(order)],
        ['hasSuspended', optional(flag)],
        ['prefixes', optional(isPrefixes)],
      ],
      throwsIfBusy: true,
      handle: (from, done) => snapshots.onDone(from, done),
    },
    'snapshot-refused': {
      fields: [id, ['why', isAbortReason], ['of', isShortText]],
      throwsIfBusy: true,
      handle: (from, refusal) => snapshots.onRefused(from, refusal),
    },
    'snapshot-over': { fields: [id], handle: (from, message) => snapshots.onOver(from, message.id) },
  };
}

export function restoreMessages(restoring: Restoring): MessageSpecs<RestoreMessage> {
  return {
    'restore-part': {
      fields: [
        ['definitions', definitions],
        ['own', listOf(text)],
        ['heads', listOf(head)],
        ['piece', optional(object)],
        ['encoded', optional(encoded)],
      ],
      reply: definitions,
      handle: (from, part) => restoring.prepare(from, part),
    },
    'restore-create': {
      fields: [
        ['lastId', isCount],
        ['loaded', optional(definitions)],
      ],
      handle: (from, message) => restoring.create(from, message),
    },
    'restore-begin': { fields: [], handle: (from) => restoring.begin(from) },
    'restore-over': { fields: [], handle: (from) => restoring.abort(from) },
  };
}
