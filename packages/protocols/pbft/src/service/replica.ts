/** The types of a replica's actor: the core's, with the location of the store among the options. */
import type { AskOptions, CoreProtocol, Ref } from '@troupe/actors';
import type { Shape } from '@troupe/protocol';
import type { StoreLocation } from '@troupe/service-kit';
import type { ReplicaRequest } from '../core/shape.ts';
import type { Pbft, PbftOptions, PbftRequest } from '../index.ts';

export interface StoreOptions {
  readonly location: StoreLocation;
  /** A hash of the replicas' public keys. Stored certificates are valid under these keys only. */
  readonly keys: string;
  /** The machine's name and version. */
  readonly machine: string;
  readonly acceptMachine: boolean;
}

export interface ReplicaOptions extends PbftOptions {
  /** Undefined for a replica that runs in memory. */
  readonly store: StoreOptions | undefined;
  /** The secret from which `start` derived the keys, if it was given none. A system snapshot needs it. */
  readonly keysSecret?: string;
  /** The public key of a replica that has joined. `keys` has its private key, unless that has been erased. */
  readonly joinedKey?: string;
}

/** @internal */
export type Replica = Shape<Omit<Pbft, 'Options'> & { Options: ReplicaOptions }>;

export type ReplicaRef = Ref<CoreProtocol<Replica>>;

/** @internal What a handle needs of a replica: its actor, or a direct link to it. */
export interface ReplicaEndpoint {
  readonly ask: { request(request: ReplicaRequest, options: AskOptions): Promise<unknown> };
  readonly tell: { request(request: Extract<PbftRequest, { kind: 'request' }>): unknown };
}
