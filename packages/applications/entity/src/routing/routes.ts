/** One node's copy of the hosts that serve each shard. */

import type { HostRef, RouteTable } from './protocol.ts';

export interface Route {
  readonly host: HostRef;
  readonly epoch: number;
  /** Set if the host has only borrowed these types from the shard's owner. */
  readonly types?: readonly string[] | undefined;
}

export const isSameRoute = (a: Route | undefined, b: Route | undefined): boolean =>
  a === b || (a?.epoch === b?.epoch && a?.host === b?.host);

export class Routes {
  /** The newest first, and borrowers before the owner. A former owner may still be listed. */
  private byShard = new Map<number, Route[]>();

  /** @param bounced A route that will never serve this type again. */
  find(shard: number, type: string, bounced: Route | undefined): Route | undefined {
    for (const route of this.byShard.get(shard) ?? [])
      if ((route.types === undefined || route.types.includes(type)) && !isSameRoute(route, bounced)) return route;
    return undefined;
  }

  /** Forgets all routes of a shard if this one is among them, so that they are fetched again. */
  invalidate(shard: number, route: Route): void {
    if (this.byShard.get(shard)?.some((each) => isSameRoute(each, route))) this.byShard.delete(shard);
  }

  invalidateHost(host: HostRef): void {
    for (const [shard, routes] of this.byShard)
      if (routes.some((each) => each.host === host)) this.byShard.delete(shard);
  }

  replace({ hosts, borrowed = [] }: RouteTable): void {
    this.byShard = new Map();
    for (const { host, leases, types } of [...hosts, ...borrowed])
      for (const [shard, epoch] of leases) {
        const routes = this.byShard.get(shard) ?? [];
        const older = routes.findIndex((each) => each.epoch <= epoch);
        if (types !== undefined && older > 0) continue;
        routes.splice(older === -1 ? routes.length : older, 0, { host, epoch, types });
        this.byShard.set(shard, routes);
      }
  }
}
