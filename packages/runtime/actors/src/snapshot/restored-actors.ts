import type { ActorRef } from '../send/ref.ts';

/** A named top-level actor that came from a snapshot. */
export interface RestoredActor {
  readonly ref: ActorRef;
  /** Set if it runs a core. `options` has addresses instead of refs. */
  readonly member:
    | {
        readonly group: string;
        readonly options: unknown;
        readonly isInMemory: boolean;
        readonly lacksPrivateKeys?: true;
      }
    | undefined;
}

/** On the main node: the restored actors that a service may take over when it starts. It then removes them here. */
export class RestoredActors {
  readonly byName = new Map<string, RestoredActor>();
}
