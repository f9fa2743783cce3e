import type { NodeId } from '@troupe/protocol';
import { type ClientErrorCodes, ClientErrors, ReplicaGroup } from '@troupe/replication';
import type { Scheduler } from '@troupe/service-kit';
import { codeOf } from '../model/run.ts';

export const REPLICAS = [...'abc'] as NodeId[];

/** Each error has the name of its kind as its code, such as `TROUPE_noLeader`. */
export const ERRORS: ClientErrors = new ClientErrors(
  new Proxy({} as ClientErrorCodes, { get: (_codes, kind) => `TROUPE_${String(kind)}` }),
);

/** Returns an error's code without its prefix, or else its message. */
export const kindOf = (error: unknown): string => codeOf(error).replace('TROUPE_', '');

/** A group whose transport is supplied by a model. */
export class ModelGroup<Request, Reply> extends ReplicaGroup<Request, Reply> {
  ids: readonly NodeId[] = REPLICAS;
  readonly send: ReplicaGroup<Request, Reply>['send'];
  findLeader = (): void => {};

  constructor(scheduler: Scheduler, send: ReplicaGroup<Request, Reply>['send']) {
    super(scheduler, ERRORS);
    this.send = send;
  }

  has(id: NodeId): boolean {
    return this.ids.includes(id);
  }
}
