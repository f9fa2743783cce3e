/** The actors through which other nodes and processes reach a node's entities and a process's coordinator. */

import { actorError, type Context, type Definition, defineActor, type Ref } from '@troupe/actors';
import { type DeferredReply, deferReply } from '@troupe/actors/host';
import { type Coordinating, CoordinatorLink } from './coordinator-link.ts';
import { findEntityType } from './define-entity.ts';
import type { Member } from './placement.ts';
import type { Answer, Call, HostShards } from './protocol.ts';
import { ShardHost } from './shard-host.ts';

export interface HostSettings {
  readonly definitions: readonly { readonly url: string; readonly name: string }[];
  readonly activeMax: number;
  readonly handoffTimeout: number;
}

interface HostProtocol {
  ready(): number;
  call(call: Call): Answer | undefined;
  next(stream: number): Answer | undefined;
  close(stream: number): void;
}

const hostOf = (ctx: Context): ShardHost => ctx.cell.kernel.use(ShardHost);
function deferred(ctx: Context, run: (reply: DeferredReply) => void): undefined {
  const reply = deferReply(ctx);
  if (reply !== undefined) run(reply);
}

/** One per node. Callers bound their own pending calls, so its mailbox needs no backpressure. */
export const EntityHost: Definition<[HostSettings], { settings: HostSettings; failure: unknown }, HostProtocol> =
  defineActor(import.meta, 'EntityHost', {
    init: (settings: HostSettings) => ({ settings, failure: undefined as unknown }),
    mailbox: { capacity: 2 ** 24 },
    hooks: {
      async started(state, ctx) {
        const { definitions, activeMax } = state.settings;
        const loads = definitions.map(async ({ url, name }) => {
          if (findEntityType(url, name) === undefined) await ctx.cell.kernel.host.load(url);
          const type = findEntityType(url, name);
          if (type !== undefined) return type;
          throw actorError(
            'TROUPE_DEFINITION_MISSING',
            `${url} defines no entity named '${name}'. Call defineEntity at the top level of the module.`,
          );
        });
        await Promise.all(loads).then(
          (types) => hostOf(ctx).configure(types, activeMax),
          (error: unknown) => (state.failure = error),
        );
      },
      stopped: ({ settings }, _reason, ctx) => hostOf(ctx).releaseAll(settings.handoffTimeout),
    },
    on: {
      /** Resolves with the number of active entities, or rejects if the definitions could not be loaded. */
      ready({ failure }, _none: undefined, ctx) {
        if (failure !== undefined) throw failure;
        return hostOf(ctx).activeCount;
      },
      call: (_state, call: Call, ctx) => deferred(ctx, (reply) => hostOf(ctx).receive(call, reply)),
      next: (_state, stream: number, ctx) =>
        deferred(ctx, (reply) =>
          ctx.cell.kernel.current.as(undefined, () => void hostOf(ctx).streams.next(stream, reply)),
        ),
      close: (_state, stream: number, ctx) =>
        ctx.cell.kernel.current.as(undefined, () => hostOf(ctx).streams.close(stream)),
    },
    rejects: () => true,
  }) as never;

/** What a process reports about itself. */
export interface PeerStatus extends Member {
  readonly hosts: readonly HostShards[];
}

/** The requests between the coordinators of two processes. */
export interface PeerProtocol {
  status(): PeerStatus;
  /** Releases the shards that should belong to the process `to`, and resolves with them. */
  release(request: { readonly to: string; readonly shards: readonly number[] }): Promise<readonly number[]>;
  /** Reports that the caller has released shards. Resolves when no node here has a call in flight to their old hosts. */
  changed(): Promise<void>;
}

export type PeerRef = Ref<PeerProtocol>;

const linkOf = (ctx: Context): Coordinating => ctx.cell.kernel.use(CoordinatorLink).started;
const forward = (ctx: Context, request: (coordinator: PeerProtocol) => unknown): undefined =>
  deferred(ctx, (reply) => {
    const asking = ctx.cell.kernel.current.as(undefined, async () => request(linkOf(ctx)));
    asking.then((value) => reply.reply(value)).catch((error: unknown) => reply.fail(error));
  });

/** One per process, on the main node. It is the parent of the hosts, so it stops after them. */
export const EntityCoordinator: Definition<[], object, PeerProtocol> = defineActor(import.meta, 'EntityCoordinator', {
  init: () => ({}),
  hooks: {
    started: (_state, ctx) => linkOf(ctx).adopt(ctx),
    stopped: (_state, _reason, ctx) => linkOf(ctx).stop(),
  },
  on: {
    status: (_state, _none: undefined, ctx) => forward(ctx, (coordinator) => coordinator.status()),
    release: (_state, request: Parameters<PeerProtocol['release']>[0], ctx) =>
      forward(ctx, (coordinator) => coordinator.release(request)),
    changed: (_state, _none: undefined, ctx) => forward(ctx, (coordinator) => coordinator.changed()),
  },
  rejects: () => true,
}) as never;
