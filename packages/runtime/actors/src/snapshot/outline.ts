/**
 * Lets a restore pass a large record to its node as it was recorded, without decoding and encoding it on the main node.
 *
 * The plan of a restore needs only the record's *outline*, which lacks the state and has a number in place of each
 * payload. The outline follows the record's last part, where earlier releases ignore it. It also lists the record's
 * refs, so that the restore can translate them. The node takes all user values from one decoding of the record, so
 * objects that they shared are still shared.
 */

import { Decoder, type ReferenceHook } from '@troupe/codec';
import { isRef } from '../send/ref.ts';
import { ActorAddress } from './actor-address.ts';
import type { ActorRecord } from './actor-record.ts';
import type { Body } from './restore-plan.ts';

export const OUTLINE_VERSION = 1;

/** A record with more refs gets no outline, which would not fit in a piece. */
const REFS_MAX = 2_048;

/** The refs of a record, by their encoded form. */
export type OutlineRefs = ReadonlyMap<unknown, object>;

export interface Outline {
  readonly version: typeof OUTLINE_VERSION;
  readonly record: ActorRecord;
  readonly refs: OutlineRefs;
}

/** Takes the place of the state in an actor that was read from its outline. */
export class EncodedRecord {
  readonly parts: readonly Uint8Array[];
  readonly refs: OutlineRefs;

  constructor(parts: readonly Uint8Array[], refs: OutlineRefs) {
    this.parts = parts;
    this.refs = refs;
  }
}

export const isEncodedRecord = (state: unknown): state is EncodedRecord => state instanceof EncodedRecord;

type Entry = { payload: unknown };

const LISTS = ['signals', 'mailbox', 'stash', 'timers'] as const;

/** Returns the parts of a record that have a payload, in the order of their numbers. */
const entriesOf = (record: ActorRecord): Entry[] =>
  [...LISTS.flatMap((list) => record[list] ?? []), ...(record.serving ? [record.serving] : [])] as Entry[];

const keyOfRef = (data: unknown): unknown => (typeof data === 'number' ? data : JSON.stringify(data));

/** Collects the refs that an encoder writes. */
export class OutlineWriter implements ReferenceHook {
  private readonly references: ReferenceHook;
  /** Undefined once the record cannot have an outline. */
  private refs: Map<unknown, object> | undefined = undefined;

  constructor(references: ReferenceHook) {
    this.references = references;
  }

  /** Call it before a record is encoded. Only an actor without a core gets an outline. */
  begin(record: object): void {
    this.refs = 'definition' in record && (record as ActorRecord).core === undefined ? new Map() : undefined;
  }

  /** Call it after the record is encoded. */
  finish(record: ActorRecord): Outline | undefined {
    const { refs } = this;
    this.refs = undefined;
    if (refs === undefined) return undefined;
    let payloads = 0;
    const numbered = (entry: unknown): Entry => ({ ...(entry as Entry), payload: payloads++ });
    const outline: Record<string, unknown> = { ...record, state: undefined };
    for (const list of LISTS) outline[list] &&= record[list]?.map(numbered);
    outline['serving'] &&= numbered(record.serving);
    return { version: OUTLINE_VERSION, record: outline as ActorRecord, refs };
  }

  is(value: object): boolean {
    return this.references.is(value);
  }

  refusal(value: object): readonly [got: string, advice: string] | undefined {
    return this.references.refusal?.(value);
  }

  encode(value: object): unknown {
    const data = this.references.encode(value);
    // A router may change before the outline is written.
    const isPlainRef = isRef(value) || value instanceof ActorAddress;
    if (this.refs !== undefined && isPlainRef && this.refs.size < REFS_MAX) this.refs.set(keyOfRef(data), value);
    else this.refs = undefined;
    return data;
  }

  decode(data: unknown): object {
    return this.references.decode(data);
  }
}

/**
 * Gives a body that was planned from an outline the values of its record.
 *
 * @param refs the live refs, by their encoded form
 * @throws TROUPE_FRAME_MALFORMED, TypeError
 */
export function withValues(body: Body, bytes: Uint8Array, refs: OutlineRefs): Body {
  const decode = (data: unknown): object => refs.get(keyOfRef(data)) ?? lacks('a ref');
  const references: ReferenceHook = { is: () => false, encode: () => undefined, decode };
  const record = new Decoder({ references }).decode(bytes, 0, bytes.length) as ActorRecord;
  const recorded = entriesOf(record);
  for (const entry of entriesOf({ ...body, serving: body.interrupted?.serving } as unknown as ActorRecord))
    if ('payload' in entry) entry.payload = (recorded[entry.payload as number] ?? lacks('a payload')).payload;
  return { ...body, argument: record.argument, state: record.state };
}

function lacks(what: string): never {
  throw new TypeError(`an outline that does not match its record in ${what}`);
}
