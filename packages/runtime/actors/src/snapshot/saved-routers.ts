/** Routers in the states of a snapshot. Like a ref, a router is encoded as a reference. */

import { Flag } from '../cell/cell.ts';
import { actorError } from '../errors.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { Followed } from '../naming/followed.ts';
import { ownRouter, RouterTable, type Routing } from '../naming/router.ts';
import { flag, oneOf, optional, record, text } from '../nodes/control-check.ts';
import { isCount, MAIN_NODE } from '../nodes/wire.ts';
import type { ActorRef } from '../send/ref.ts';

/** A router in a snapshot. `R` is the form of its routees. */
export interface SavedRouter<R> {
  /** Identifies the router on its node, because a state may refer to it twice. */
  readonly number: number;
  /** The id of the actor that created it, or 0. */
  readonly owner: number;
  readonly routing: Extract<Routing, string> | 'consistent-hash';
  /** For consistent hashing: the name of the key function in the owner's `routingKeys`. */
  readonly keyName: string | undefined;
  /** The receptionist key that it follows, unless it has a fixed list. */
  readonly follows: string | undefined;
  readonly turn: number;
  readonly isClosed: boolean;
  readonly routees: readonly R[];
  /** Set only during a restore: for each routee, whether the snapshot lacks it. */
  readonly hasStopped?: readonly boolean[];
}

/** What an inspected state has in place of a router. Its fields are those of `SavedRouter`. */
export class RouterSnapshot {
  constructor(saved: SavedRouter<unknown>) {
    Object.assign(this, saved);
  }
}

const hasRouterFields = record([
  ['number', isCount],
  ['owner', isCount],
  ['routing', oneOf('round-robin', 'random', 'smallest-mailbox', 'broadcast', 'consistent-hash')],
  ['keyName', optional(text)],
  ['follows', optional(text)],
  ['turn', isCount],
  ['isClosed', flag],
  ['routees', Array.isArray],
]);

export const isSavedRouter = (data: unknown): data is SavedRouter<unknown> => hasRouterFields(data, MAIN_NODE);

/** Returns a copy with another form of the routees. */
export const withRoutees = <A, B>(saved: SavedRouter<A>, convert: (routee: A) => B): SavedRouter<B> => ({
  ...saved,
  routees: saved.routees.map((routee) => convert(routee)),
});

function keyNameOf({ routing, owner }: RouterTable): string | undefined {
  if (typeof routing !== 'object' || owner === undefined || (owner.flags & Flag.Stopped) !== 0) return undefined;
  return Object.entries(owner.type.spec.routingKeys ?? {}).find(([, key]) => key === routing.key)?.[0];
}

/** Returns why a router cannot be saved, in the form of `ReferenceHook.refusal`. */
export function routerRefusal(router: RouterTable, kernel: Kernel): readonly [got: string, advice: string] | undefined {
  if (router.kernel !== kernel) return ['a router of another system', 'Create it with ctx.router.'];
  if (typeof router.routing !== 'object' || keyNameOf(router) !== undefined) return undefined;
  return [
    'a router whose key function has no name in routingKeys',
    "Create it with ctx.router, and list the same function in the routingKeys of the actor's definition.",
  ];
}

export function saveRouter(router: RouterTable, number: number): SavedRouter<ActorRef> {
  const { kernel, owner, routing } = router;
  return {
    number,
    owner: owner === undefined ? 0 : kernel.refs.idOf(owner),
    routing: typeof routing === 'object' ? routing.by : routing,
    keyName: keyNameOf(router),
    ...router.progress,
  };
}

/** The routers that one node restores. */
export class RestoredRouters {
  private readonly kernel: Kernel;
  private readonly routers = new Map<number, RouterTable>();

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  /** Call it when the node's actors exist. @throws TROUPE_SNAPSHOT_MISMATCH */
  of(saved: SavedRouter<ActorRef>): RouterTable {
    const known = this.routers.get(saved.number);
    if (known !== undefined) return known;
    const { kernel } = this;
    const router = new RouterTable(kernel, this.routingOf(saved), saved.follows);
    router.continueFrom(saved);
    // Otherwise the first messages would go to stopped routees, until their nodes have answered.
    for (const [at, ref] of saved.routees.entries()) if (saved.hasStopped?.[at]) kernel.use(Followed).addStopped(ref);
    const owner = kernel.exported(saved.owner);
    if (owner !== undefined) ownRouter(kernel.lifecycle.contextOf(owner), router);
    this.routers.set(saved.number, router);
    return router;
  }

  /** Call it when all nodes have created their actors, so that no routee is taken for stopped. */
  start(): void {
    for (const router of this.routers.values()) router.track();
    this.routers.clear();
  }

  private routingOf({ routing: by, keyName = '', owner }: SavedRouter<ActorRef>): Routing {
    if (by !== 'consistent-hash') return by;
    const cell = this.kernel.exported(owner);
    const keys = cell?.type.spec.routingKeys ?? {};
    const key = Object.hasOwn(keys, keyName) ? keys[keyName] : undefined;
    if (key !== undefined) return { by, key };
    throw actorError(
      'TROUPE_SNAPSHOT_MISMATCH',
      `A router of ${cell ?? 'a missing actor'} uses routingKeys.${keyName} in the snapshot, but the definition no longer has it. Nothing was restored.`,
      { definition: cell?.type.key, lost: [keyName], added: [] },
    );
  }
}
