/** The actor of one member of a cache. */
import { type Context, defineActor } from '@troupe/actors';
import { deferReply } from '@troupe/actors/host';
import type { CacheStats, MemberStatus, Replication, Reply, Request, Welcome } from '../messages.ts';
import type { CacheSettings } from '../settings.ts';
import type { Names, Report, View } from '../view.ts';
import { Member } from './member.ts';

/** The entries are not part of the state, so a member that is restored from a snapshot starts empty. */
interface MemberState {
  readonly id: string;
  readonly settings: CacheSettings;
}

/** The interval between removals of expired entries, and between attempts to repair a view. @units milliseconds */
const SWEEP_INTERVAL = 1_000;

const members = new WeakMap<MemberState, Member>();

function memberOf(state: MemberState, ctx: Context): Member {
  const member = members.getOrInsertComputed(state, () => new Member(state.id, state.settings, ctx));
  return member;
}

function sweep(state: MemberState, ctx: Context): void {
  memberOf(state, ctx).sweep();
  ctx.after(SWEEP_INTERVAL, 'sweep');
}

export const CacheMember = defineActor(import.meta, 'CacheMember', {
  init: (state: MemberState): MemberState => ({ ...state }),
  hooks: { started: (state, ctx) => sweep(state, ctx) },
  on: {
    welcome: (state, hasFailed: boolean, ctx): Welcome => memberOf(state, ctx).welcome(hasFailed),
    execute(state, request: Request, ctx): Reply {
      const replyHandle = deferReply(ctx);
      memberOf(state, ctx).submit(request, (reply) => replyHandle?.reply(reply));
      return undefined as never;
    },
    recordNearHits: (state, nearHits: readonly string[], ctx): void => memberOf(state, ctx).recordNearHits(nearHits),
    // A further handler for the report would make earlier system snapshots unrestorable.
    stats(state, report: 'memory-full' | undefined, ctx): CacheStats {
      const member = memberOf(state, ctx);
      if (report === 'memory-full') member.memory.onReport();
      return member.stats();
    },
    sweep: (state, _none: undefined, ctx): void => sweep(state, ctx),
    probe: (state, from: string, ctx): MemberStatus => memberOf(state, ctx).probe(from),
    prepare: (state, ballot: { number: number; incarnation: string }, ctx): Report | undefined =>
      memberOf(state, ctx).prepare(ballot),
    install: (state, next: { view: View; unsettled: Names }, ctx): boolean => memberOf(state, ctx).install(next),
    activate: (state, view: string, ctx): void => memberOf(state, ctx).activate(view),
    replicate: (state, message: Replication, ctx): number | undefined => memberOf(state, ctx).replicate(message),
  },
});
