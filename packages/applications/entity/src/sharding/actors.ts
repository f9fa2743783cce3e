/** The actors through which other nodes and processes reach a node's entities and a process's coordinator. */

import { actorError, type Context, type Definition, defineActor, type Ref } from '@troupe/actors';
import { type BareKernel, type DeferredReply, deferReply } from '@troupe/actors/host';
import { clientHost } from '@troupe/service-kit';
import { watchMemoryAlarms } from '@troupe/service-kit/internal';
import { type EntityType, findEntityType } from '../definition/define-entity.ts';
import { type Namespace, namespacesOf, partOf } from '../namespaces.ts';
import type { Member } from '../routing/placement.ts';
import type { Answer, Call, HostSettings, HostShards, Lease, Moving } from '../routing/protocol.ts';
import { StagingLink } from '../store/postgres-staging.ts';
import type { Coordinator } from './coordinator.ts';
import { CoordinatorLink } from './coordinator-link.ts';
import { withRelays } from './legacy/relay.ts';
import { ShardHost } from './shard-host.ts';

export interface HostProtocol {
  /** Loads the definitions. */
  start(): void;
  /** Counts the active entities. */
  active(): number;
  call(call: Call): Answer | undefined;
  next(stream: number): Answer | undefined;
  close(stream: number): void;
}

const hostOf = ({ namespace }: HostSettings, ctx: Context): ShardHost => partOf(ctx.cell.kernel, ShardHost, namespace);
function deferred(ctx: Context, run: (reply: DeferredReply) => void): undefined {
  const reply = deferReply(ctx);
  if (reply !== undefined) run(reply);
}

/** Runs an entity's code outside the actor's turn, so that an exit of the thread is not blamed on an actor. */
const afterTurn = ({ cell: { kernel } }: Context, work: () => void): void =>
  kernel.host.turns.soon(() => kernel.current.as(undefined, work));

/** Replies with the result of `work`, which runs outside the actor so that the actor can take its next message. */
const replyLater = (ctx: Context, work: () => unknown): undefined =>
  deferred(ctx, (reply) => {
    const working = ctx.cell.kernel.current.as(undefined, async () => work());
    working.then((value) => reply.reply(value)).catch((error: unknown) => reply.fail(error));
  });

/** @throws (rejects) TROUPE_MODULE_LOAD, TROUPE_DEFINITION_MISSING */
async function loadType({ host }: BareKernel, url: string, name: string): Promise<EntityType> {
  if (findEntityType(url, name) === undefined) await host.load(url);
  const type = findEntityType(url, name);
  if (type !== undefined) return type;
  throw actorError(
    'TROUPE_DEFINITION_MISSING',
    `${url} defines no entity named '${name}'. Call defineEntity at the top level of the module.`,
  );
}

/** One per node. Callers bound their own pending calls, so its mailbox needs no backpressure. */
export const EntityHost: Definition<[HostSettings], HostSettings, HostProtocol> = defineActor(
  import.meta,
  'EntityHost',
  {
    init: (settings: HostSettings) => settings,
    mailbox: { capacity: 2 ** 24 },
    hooks: { stopped: (settings, _reason, ctx) => hostOf(settings, ctx).releaseAll(settings.handoffTimeout) },
    on: {
      start: (settings, _none: undefined, ctx) => {
        const [{ kernel }, host] = [ctx.cell, hostOf(settings, ctx)];
        host.context = ctx;
        for (const each of namespacesOf(settings.kind)) partOf(kernel, StagingLink, each).target = settings.staging;
        host.fullMembers = [];
        if (settings.group !== undefined)
          watchMemoryAlarms(clientHost(ctx), { protocol: 'raft', group: settings.group }, (members) => {
            host.fullMembers = [...members.keys()];
          });
        clientHost(ctx).sharesHandles = true;
        return replyLater(ctx, async () => {
          const types = await Promise.all(settings.definitions.map(({ url, name }) => loadType(kernel, url, name)));
          host.configure(withRelays(types), settings);
        });
      },
      active: (settings, _none: undefined, ctx) => hostOf(settings, ctx).activeCount,
      call: (settings, call: Call, ctx) => deferred(ctx, (reply) => hostOf(settings, ctx).receive(call, reply)),
      next: (settings, stream: number, ctx) =>
        deferred(ctx, (reply) => hostOf(settings, ctx).streams.read(stream, reply)),
      close: (settings, stream: number, ctx) => afterTurn(ctx, () => hostOf(settings, ctx).streams.close(stream)),
    },
    rejects: () => true,
  },
) as never;

/** What a process reports about itself. */
export interface PeerStatus extends Member {
  readonly hosts: readonly HostShards[];
  /** The leases that it has recently released to another process, which may still be claiming them. */
  readonly handedOver: readonly { readonly to: string; readonly lease: Lease }[];
  /** Identifies its PostgreSQL store. */
  readonly store?: string;
  /** Set once it has begun to stop. It may keep its shards until its steps have finished. */
  readonly isStopping?: boolean;
  /** The types that it has lent in its shards. `to` is the id of the borrower's catalogue. */
  readonly lent?: readonly {
    readonly to: string;
    readonly types: readonly string[];
    readonly leases: readonly Lease[];
  }[];
  readonly borrowed?: readonly HostShards[];
  /** The loans that it no longer serves. */
  readonly returned?: readonly Lease[];
}

export type PeerRequest =
  /** The caller has added rows to the staging table. */
  | { readonly op: 'staged' }
  /** Answered with whether the store has the caller's proof. */
  | { readonly op: 'sees'; readonly proof: string }
  /** Ends the loans of the caller's shards. Answered when their changes are saved, with the shards that it keeps. */
  | { readonly op: 'recall'; readonly leases: readonly Lease[]; readonly moving?: Moving };

/** The requests between the coordinators of two processes. */
export interface PeerProtocol {
  /** @param client The caller, if it is a client. It is then notified before a node or the process stops. */
  status(client: PeerRef | undefined): PeerStatus;
  /** Releases the shards that should belong to the process `to`, and resolves with them. */
  release(request: { readonly to: string; readonly shards: readonly number[] }): Promise<readonly number[]>;
  /**
   * Without a request, reports that the caller has released shards. It then resolves when no node here has a call in
   * flight to their old hosts. Requests have no handlers of their own, because released system snapshots pin the list.
   */
  changed(request: PeerRequest | undefined): Promise<unknown>;
}

export type PeerRef = Ref<PeerProtocol>;

type Scope = { readonly namespace?: Namespace };

const linkOf = ({ namespace = 'entity' }: Scope, ctx: Context): Coordinator =>
  partOf(ctx.cell.kernel, CoordinatorLink, namespace).started;

/** One per process, on the main node. It is the parent of the hosts, so it stops after them. */
export const EntityCoordinator: Definition<[Scope], Scope, PeerProtocol> = defineActor(
  import.meta,
  'EntityCoordinator',
  {
    init: (scope: Scope = {}) => scope,
    hooks: {
      started: (scope, ctx) => linkOf(scope, ctx).adopt(ctx),
      stopped: (scope, _reason, ctx) => linkOf(scope, ctx).stop(),
    },
    on: {
      status: (scope, client: PeerRef | undefined, ctx) => replyLater(ctx, () => linkOf(scope, ctx).status(client)),
      release: (scope, request: Parameters<PeerProtocol['release']>[0], ctx) =>
        replyLater(ctx, () => linkOf(scope, ctx).release(request)),
      changed: (scope, request: PeerRequest | undefined, ctx) =>
        replyLater(ctx, () => linkOf(scope, ctx).changed(request)),
    },
    rejects: () => true,
  },
) as never;
