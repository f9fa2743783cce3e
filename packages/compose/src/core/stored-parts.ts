/**
 * The durable state of a protocol with `uses`. Parts are stored by name, so a later version can reorder them or add
 * one. Until a part has stored a record, the state has the form of a protocol without parts.
 */
import { type AnyShape, type Core, TroupeError } from '@troupe/protocol';
import { recoveryOf } from '@troupe/protocol/internal';
import { has } from './handlers.ts';
import type { LogRecord, Member, Program, Stored } from './state.ts';

/** It differs from the format of a member's own records, so a release without parts rejects the store. */
export const PARTS_FORMAT = 2;

interface PartRecord {
  readonly format: number;
  readonly part: string;
  readonly record: unknown;
}

interface StoredParts {
  readonly format: number;
  own: Stored | undefined;
  readonly parts: Record<string, unknown>;
}

type Durable = Stored | StoredParts | undefined;
export type OwnCore = Core<Member> & Required<Pick<Core<Member>, 'fold'>>;

/** Extends `init`, `fold`, `progress` and `rebuild` of a member to its parts. */
export function withStoredParts(core: OwnCore, parts: Program['parts']): Core<AnyShape> {
  const entries = Object.entries(parts);
  const open = (durable: Durable): StoredParts => {
    if (!hasParts(durable)) return { format: PARTS_FORMAT, own: durable, parts: {} };
    for (const name in durable.parts) partNamed(parts, name, durable.format);
    return durable;
  };
  const { progress, rebuild } = recoveryOf(
    parts,
    (state) => state.parts,
    () => ({}),
  );
  const { rebuild: rebuildOwn, ...rest } = core;
  const whole: Core<AnyShape> = {
    ...(rest as Core<AnyShape>),
    ...(progress && { progress }),
    init(options, durable: Durable) {
      const stored = open(durable);
      const state = core.init(options, stored.own);
      if (entries.length > 0)
        state.parts = Object.fromEntries(entries.map(([name, part]) => [name, part.init(options, stored.parts[name])]));
      return state;
    },
    fold(durable: Durable, record: LogRecord | PartRecord) {
      if (!('part' in record) && !hasParts(durable)) return core.fold(durable, record);
      const stored = open(durable);
      if ('part' in record) {
        const { part, format } = record;
        stored.parts[part] = partNamed(parts, part, format).fold?.(stored.parts[part], record.record);
      } else stored.own = core.fold(stored.own, record);
      return stored;
    },
  };
  if (rebuildOwn !== undefined && (rebuild !== undefined || entries.every(([, part]) => part.fold === undefined)))
    whole.rebuild = (options, others) => {
      const stores = others.map(open);
      const [owns, theirParts] = [stores.flatMap(({ own }) => own ?? []), stores.map((stored) => stored.parts)];
      const own = rebuildOwn(options, owns);
      return rebuild === undefined ? own : { format: PARTS_FORMAT, own, parts: rebuild(options, theirParts) };
    };
  return whole;
}

const hasParts = (durable: Durable): durable is StoredParts => durable !== undefined && 'parts' in durable;

/** A part that was renamed would otherwise start empty. */
function partNamed(parts: Program['parts'], part: string, format: number): Core<AnyShape> {
  if (format === PARTS_FORMAT && has(parts, part)) return parts[part] as Core<AnyShape>;
  const message =
    format === PARTS_FORMAT
      ? `The store has data of the part '${part}', which the protocol does not use. Keep that name in 'uses', or use another directory.`
      : `The part '${part}' is stored in format ${format}, and this release reads format ${PARTS_FORMAT}. Upgrade Troupe.`;
  throw new TroupeError('TROUPE_CORE_OPTIONS', message, { data: { part, format } });
}
