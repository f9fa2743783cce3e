/**
 * Decides whether a process without data may create its member of a group. A member that has lost its data must not
 * take part again under its old name, because it has forgotten its votes.
 *
 * A member goes from `empty` to `ready` only after all others have answered that they are not running. It goes from
 * `ready` to `running` only after all others have been ready. So if any member has run, every member has been ready, and
 * a member that is empty has lost its data.
 */
import type { NodeId } from '@troupe/protocol';
import { restoreTimeOf } from '../volumes/origin.ts';
import type { Presence } from './presence.ts';

/** What a member that is not running does next. */
export type FoundingStep =
  | { readonly kind: 'wait'; readonly missing: readonly NodeId[] }
  | { readonly kind: 'become-ready' }
  | { readonly kind: 'run'; readonly origin: string | undefined }
  /** The group has run without this member's data. */
  | { readonly kind: 'lost'; readonly running: readonly NodeId[] }
  /** Another process was given different members. */
  | { readonly kind: 'mismatch'; readonly other: Presence };

/** @param others fresh answers from the group's other processes */
export function nextFoundingStep(own: Presence, others: readonly Presence[]): FoundingStep {
  const running = others.filter(({ phase }) => phase === 'running');
  const [first] = running;
  if (first !== undefined) {
    if (own.phase === 'ready') return { kind: 'run', origin: first.origin };
    return { kind: 'lost', running: running.map(({ self }) => self) };
  }
  const other = others.find(({ members }) => !haveSameMembers(members, own.members));
  if (other !== undefined) return { kind: 'mismatch', other };
  const counted = [own, ...others].filter(({ phase }) => own.phase === 'empty' || phase === 'ready');
  const missing = own.members.filter((id) => !counted.some(({ self }) => self === id));
  if (missing.length > 0) return { kind: 'wait', missing };
  if (own.phase === 'empty') return { kind: 'become-ready' };
  // All members adopt the proposal of the first one by name. In a restore, the clock that is furthest ahead comes first.
  const timeOf = ({ origin }: Presence): number => restoreTimeOf(origin) ?? 0;
  const latest = counted.filter((each) => timeOf(each) === Math.max(...counted.map(timeOf)));
  return { kind: 'run', origin: latest.reduce((a, b) => (a.self < b.self ? a : b)).origin };
}

export function haveSameMembers(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((id) => b.includes(id));
}
