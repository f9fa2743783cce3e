/** Wraps a user's core as a member of a service. The wrapper answers status and backup requests, which the core never sees. */
import type { CoreProtocol, GroupShape, Ref } from '@troupe/actors';
import {
  type AnyShape,
  type Core,
  type Event,
  isTroupeError,
  type NodeId,
  type Shape,
  type Ticks,
} from '@troupe/protocol';
import { needsCopies, RecordCopyingPort } from '@troupe/protocol/internal';
import type { Progress } from '../monitoring/member-progress.ts';
import type { StoreLocation } from '../volumes/location.ts';
import { CrashStopWatch } from './crash-stop-watch.ts';
import { type CopyRequest, copiers, serveCopy } from './member-copy.ts';

/** The shape of a wrapped core. `storeLocation` is null for a member in memory. */
export type Member = Shape<
  Omit<AnyShape, 'Options' | 'State' | 'Request' | `Lower${string}`> & {
    Options: GroupShape['Options'] & { readonly storeLocation: StoreLocation | null; readonly mayJoin?: true };
    State: {
      readonly members: readonly NodeId[];
      readonly core: unknown;
      readonly location?: StoreLocation | null;
      hasLeft?: boolean;
      /** Present if the member may be rebuilt. True once its core has found the store to be an older copy. */
      isOlderCopy?: boolean;
    };
    Request: { readonly kind: 'status' } | CopyRequest | { readonly kind: 'request'; readonly request: unknown };
  }
>;

export type MemberRef = Ref<CoreProtocol<Member>>;

const STATUS = 'troupe/status';
/** The kind of a `CopyReply`, and the timer that ends a pause. */
const COPY = 'troupe/copy';

/** The kind of the reply to a request that a crash-stop layer has ignored. */
export const LEFT = 'troupe/left';

export interface StatusReply {
  readonly kind: typeof STATUS;
  readonly members: readonly NodeId[];
  readonly status: unknown;
  readonly hasLeft?: boolean;
  /** Whether the member has stopped its core, and waits to be rebuilt. */
  readonly isOlderCopy?: boolean;
  readonly progress?: Progress;
}

/** The disk writes of each running member, by the location object in its options. `finished` is the last to succeed. */
export const diskWrites: WeakMap<StoreLocation, { begun: number; finished: number }> = new WeakMap();

/** Whether a reply is the wrapper's and not the core's. */
export const isOwnReply = (reply: unknown): boolean =>
  [STATUS, COPY, LEFT].includes((reply as StatusReply | undefined)?.kind as string);

/** The durable state of a member that has run and stored no record. Unlike undefined, it makes `restarted` true. */
export const NO_RECORDS: unique symbol = Symbol('no records');

/** @param pauseTicks how long a backup may pause the member's writes */
export function memberCore(
  core: Core<AnyShape>,
  pauseTicks: Ticks,
  statusOf?: (state: never) => unknown,
): Core<Member> {
  const statusReply = ({ members, location, hasLeft, isOlderCopy, core: inner }: Member['State']): StatusReply => {
    const writes = location && diskWrites.get(location);
    const progress = {
      position: typeof core.progress === 'function' ? core.progress(inner) : 0,
      ...(writes && { writes: { ...writes } }),
    };
    return {
      kind: STATUS,
      members,
      status: statusOf?.(inner as never),
      progress,
      ...(hasLeft && { hasLeft }),
      ...(isOlderCopy && { isOlderCopy }),
    };
  };
  const copying = needsCopies(core) ? new RecordCopyingPort() : undefined;
  return haltingOnOlderCopy({
    name: core.name,
    init: (options, durable) => ({
      members: options.nodes,
      location: options.storeLocation,
      ...(options.mayJoin && { isOlderCopy: false }),
      core: core.init(options, durable === NO_RECORDS ? undefined : durable),
    }),
    step(state, event, direct) {
      const out = copying?.onto(direct as never) ?? direct;
      const { location = null } = state;
      if (event.kind === 'timeout' && event.timer === COPY) return void (location && copiers.get(location)?.expire());
      if (event.kind === 'start' && event.restarted) {
        const watch = new CrashStopWatch(out as never, null);
        const result = core.step(state.core, event, watch);
        state.hasLeft = watch.isIgnored;
        return result;
      }
      if (event.kind !== 'request') return core.step(state.core, event as Event<AnyShape>, out as never);
      const { now, id, request } = event;
      if (request.kind === 'request') {
        const inner = { kind: 'request', now, id, request: request.request } as const;
        if (!state.hasLeft) return core.step(state.core, inner, out as never);
        const watch = new CrashStopWatch(out as never, id);
        core.step(state.core, inner, watch);
        for (const reply of watch.isIgnored ? [{ kind: LEFT }] : watch.replies) out.reply(id, reply);
        return;
      }
      if (request.kind === 'copy') {
        if (request.step === 'pause') out.setTimer(COPY, pauseTicks);
        return out.reply(id, serveCopy(location, request));
      }
      out.reply(id, statusReply(state));
    },
    ...(core.fold !== undefined && { fold: core.fold.bind(core) }),
  });
}

/** Keeps a member that may be rebuilt running without its core, so that its status and its log stay available. */
function haltingOnOlderCopy(member: Core<Member>): Core<Member> {
  return {
    ...member,
    step(state, event, out) {
      if (state.isOlderCopy === undefined) return member.step(state, event, out);
      const isOwn =
        event.kind === 'request' ? event.request.kind !== 'request' : 'timer' in event && event.timer === COPY;
      if (state.isOlderCopy && !isOwn) return out.ignore('the store is an older copy');
      try {
        return member.step(state, event, out);
      } catch (error) {
        if (!isTroupeError(error) || error.data['isOlderCopy'] !== true) throw error;
        state.isOlderCopy = true;
      }
    },
  };
}
