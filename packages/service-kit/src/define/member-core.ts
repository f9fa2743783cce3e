/** Wraps a user's core as a member of a service. The wrapper answers status requests, which the core never sees. */
import type { CoreProtocol, GroupShape, Ref } from '@troupe/actors';
import type { AnyShape, Core, Event, NodeId, Shape } from '@troupe/protocol';
import type { StoreLocation } from '../volumes/location.ts';

/** The shape of a wrapped core. `storeLocation` is null for a member in memory. */
export type Member = Shape<
  Omit<AnyShape, 'Options' | 'State' | 'Request' | `Lower${string}`> & {
    Options: GroupShape['Options'] & { readonly storeLocation: StoreLocation | null };
    State: { readonly members: readonly NodeId[]; readonly core: unknown };
    Request: { readonly kind: 'status' } | { readonly kind: 'request'; readonly request: unknown };
  }
>;

export type MemberRef = Ref<CoreProtocol<Member>>;

const STATUS = 'troupe/status';

export interface StatusReply {
  readonly kind: typeof STATUS;
  readonly members: readonly NodeId[];
  readonly status: unknown;
}

export const isStatusReply = (reply: unknown): boolean => (reply as StatusReply | undefined)?.kind === STATUS;

/** The durable state of a member that has run and stored no record. Unlike undefined, it makes `restarted` true. */
export const NO_RECORDS: unique symbol = Symbol('no records');

export function memberCore(core: Core<AnyShape>, statusOf?: (state: never) => unknown): Core<Member> {
  return {
    name: core.name,
    init: (options, durable) => ({
      members: options.nodes,
      core: core.init(options, durable === NO_RECORDS ? undefined : durable),
    }),
    step(state, event, out) {
      if (event.kind !== 'request') return core.step(state.core, event as Event<AnyShape>, out as never);
      const { now, id, request } = event;
      if (request.kind === 'request')
        return core.step(state.core, { kind: 'request', now, id, request: request.request }, out as never);
      const reply: StatusReply = { kind: STATUS, members: state.members, status: statusOf?.(state.core as never) };
      out.reply(id, reply);
    },
    ...(core.fold !== undefined && { fold: core.fold.bind(core) }),
  };
}
