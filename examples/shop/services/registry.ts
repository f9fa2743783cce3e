/** A service registry. An instance is healthy while its heartbeats arrive and its node is up. */
import { type Context, type Down, defineActor, type Ref, type RefOf, Refusal } from 'troupe';

export const HEARTBEAT_MILLISECONDS = 250;
const UNHEALTHY_AFTER = 8 * HEARTBEAT_MILLISECONDS;

interface Instance {
  readonly service: string;
  readonly node: string;
  readonly ref: Ref<unknown>;
}

export interface InstanceHealth extends Instance {
  readonly isHealthy: boolean;
}

interface State {
  /** The instances by service and node, with the time of their last heartbeat. It is null once they are known to be down. */
  readonly instances: Map<string, Instance & { seenAt: number | null }>;
  lookups: number;
}

export const Registry = defineActor(import.meta, 'Registry', {
  init: (): State => ({ instances: new Map(), lookups: 0 }),
  on: {
    heartbeat({ instances }, instance: Instance, ctx) {
      const name = `${instance.service}@${instance.node}`;
      if ((instances.get(name)?.seenAt ?? null) === null) ctx.monitor(instance.ref);
      instances.set(name, { ...instance, seenAt: ctx.now() });
    },
    /** Returns each healthy instance of a service in turn. */
    lookup(state, service: string, ctx): Ref<unknown> {
      const healthy = healthOf(state, ctx.now()).filter(
        (instance) => instance.service === service && instance.isHealthy,
      );
      const chosen = healthy[state.lookups++ % healthy.length];
      if (chosen === undefined) throw new Refusal(`No instance of '${service}' is healthy.`);
      return chosen.ref;
    },
    health: (state, _none: undefined, ctx) => healthOf(state, ctx.now()),
  },
  signals: {
    down({ instances }, { ref }: Down) {
      for (const instance of instances.values()) if (instance.ref === ref) instance.seenAt = null;
    },
  },
});

export type RegistryRef = RefOf<typeof Registry>;

/** Reports the calling actor as a live instance of a service. Call it every `HEARTBEAT_MILLISECONDS`. */
export function sendHeartbeat(registry: RegistryRef, service: string, ctx: Context): void {
  registry.tell.heartbeat({ service, node: ctx.node, ref: ctx.self as Ref<unknown> });
}

function healthOf({ instances }: State, now: number): InstanceHealth[] {
  return [...instances.values()].map(({ service, node, ref, seenAt }) => {
    return { service, node, ref, isHealthy: seenAt !== null && now - seenAt < UNHEALTHY_AFTER };
  });
}
