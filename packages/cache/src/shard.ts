/** The actor of one member of a cache. System snapshots name this module and the order of its handlers. */
import { type Context, defineActor } from '@troupe/actors';
import { deferReply } from '@troupe/actors/host';
import { Member } from './member/member.ts';
import type { CacheStats, MemberStatus, Replication, Reply, Request, Welcome } from './messages.ts';
import type { CacheSettings } from './settings.ts';
import type { Names, Report, View } from './view.ts';

/** The entries are not part of the state, so a member that is restored from a snapshot starts empty. */
interface ShardState {
  readonly id: string;
  readonly settings: CacheSettings;
}

/** The interval between removals of expired entries, and between attempts to repair a view. @units milliseconds */
const SWEEP_INTERVAL = 1_000;

const members = new WeakMap<ShardState, Member>();

function memberOf(state: ShardState, ctx: Context): Member {
  const member = members.get(state) ?? new Member(state.id, state.settings, ctx);
  members.set(state, member);
  return member;
}

/** An actor from the snapshot of a release that kept its entries in a DHT has other settings, and does nothing. */
function ifCurrent(state: ShardState, ctx: Context): Member | undefined {
  return 'voters' in state.settings ? memberOf(state, ctx) : undefined;
}

function sweep(state: ShardState, ctx: Context): void {
  const member = ifCurrent(state, ctx);
  member?.sweep();
  if (member !== undefined) ctx.after(SWEEP_INTERVAL, 'sweep');
}

export const CacheShard = defineActor(import.meta, 'CacheShard', {
  init: (state: ShardState): ShardState => ({ ...state }),
  hooks: { started: (state, ctx) => sweep(state, ctx) },
  on: {
    settings: (state, hasFailed: boolean, ctx): Welcome => memberOf(state, ctx).welcome(hasFailed),
    write(state, request: Request, ctx): Reply {
      const question = deferReply(ctx);
      ifCurrent(state, ctx)?.submit(request, (reply) => question?.reply(reply));
      return undefined as never;
    },
    read: (state, nearHits: readonly string[], ctx): void => ifCurrent(state, ctx)?.recordNearHits(nearHits),
    /** Unused. It keeps the later handlers at their indexes. */
    revokeLeases() {},
    stats: (state, _none: undefined, ctx): CacheStats | undefined => ifCurrent(state, ctx)?.stats(),
    sweep: (state, _none: undefined, ctx): void => sweep(state, ctx),
    probe: (state, from: string, ctx): MemberStatus => memberOf(state, ctx).probe(from),
    prepare: (state, ballot: { number: number; incarnation: string }, ctx): Report | undefined =>
      memberOf(state, ctx).prepare(ballot),
    install: (state, next: { view: View; unsettled: Names }, ctx): boolean => memberOf(state, ctx).install(next),
    activate: (state, view: string, ctx): void => memberOf(state, ctx).activate(view),
    replicate: (state, message: Replication, ctx): number | undefined => memberOf(state, ctx).replicate(message),
  },
});
