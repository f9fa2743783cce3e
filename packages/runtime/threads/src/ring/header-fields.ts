/** Checks that values fit in a frame header. Out-of-range values would be silently truncated. */
import { TroupeError } from '@troupe/protocol';
import { KIND_MAX, TYPE_MAX, TYPE_PADDING } from './frame.ts';

export function assertFields(
  type: number,
  kind: number,
  target: number,
  sender: number,
  correlation: number,
  deadline: number,
): void {
  const isValid =
    type !== TYPE_PADDING &&
    (type & TYPE_MAX) === type &&
    (kind & KIND_MAX) === kind &&
    target >>> 0 === target &&
    sender >>> 0 === sender &&
    correlation >>> 0 === correlation &&
    (deadline === 0 || (deadline > 0 && deadline < Number.POSITIVE_INFINITY));
  if (!isValid) throw invalid({ type, kind, target, sender, correlation, deadline });
}

function invalid(data: Readonly<Record<string, number>>): Error {
  return new TroupeError(
    'TROUPE_FRAME_FIELD_INVALID',
    `Expected type 1–${TYPE_MAX}, kind 0–${KIND_MAX}, unsigned 32-bit target, sender and correlation, and a finite deadline, got ${Object.values(data).join(', ')}.`,
    { data },
  );
}
