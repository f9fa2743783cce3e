/**
 * Turns staged messages into reliable tells, each exactly once. There is one relay entity for each receiving type.
 *
 * The entity saves the ids of a batch together with its tells. Its caller deletes those rows before it reads the next
 * batch, and the entity accepts a batch only from a caller that has seen its latest progress.
 */

import type { MessageContext } from '@troupe/actors';
import type { Activation } from '../activation/activation.ts';
import { activationOf, hasOutboxRoom, tellReliably } from '../activation/handler-access.ts';
import type { EntityContext } from '../definition/context.ts';
import { defineEntityIn, type EntityType } from '../definition/define-entity.ts';
import { namespaceOf, qualified, RELAY_NAME } from '../namespaces.ts';
import { otherFormat } from '../store/errors.ts';
import type { Forwarded, StagedId, StagedRow } from '../store/postgres-staging.ts';

export const STAGED_FORMAT = 1;

/** The stored form of a staged message. */
export type StagedMessage = readonly [
  format: number,
  key: string,
  kind: string,
  payload: unknown,
  context: MessageContext | undefined,
];

/** Returns the payload of a staged message. @throws TROUPE_ENTITY_STORE_VERSION */
export function messageOfStaged([format, , , payload]: StagedMessage): unknown {
  if (format !== STAGED_FORMAT) throw otherFormat('A staged message', format, STAGED_FORMAT);
  return payload;
}

interface State {
  batches: number;
  ids: StagedId[];
}

export interface Progress extends Forwarded {
  readonly batches: number;
}

export interface Batch extends Pick<Progress, 'epoch' | 'batches'> {
  readonly rows: readonly StagedRow[];
}

/** Returns the type of the relay for a receiving type, whose name is the relay's key. */
export const relayOf = (type: string): string => qualified(namespaceOf(type), RELAY_NAME);

function progress(state: State, _none: undefined, ctx: EntityContext): Progress {
  const { shard, epoch } = activationOf(ctx) as Activation;
  return { ...state, shard, epoch };
}

function forward(state: State, { epoch, batches, rows }: Batch, ctx: EntityContext): Progress {
  const activation = activationOf(ctx) as Activation;
  // In a new epoch, a failover may have undone the caller's deletion.
  if (epoch !== activation.epoch || batches !== state.batches || !hasOutboxRoom(ctx))
    return progress(state, undefined, ctx);
  const { interceptor } = activation.kernel.current;
  state.batches++;
  state.ids = [];
  for (const { id, message } of rows) {
    if (!hasOutboxRoom(ctx)) break;
    const staged = activation.decode(message) as StagedMessage;
    const [[, key, kind, , context], payload] = [staged, messageOfStaged(staged)];
    const tell = (): void => tellReliably(ctx, activation.surroundings.refs(ctx.key, key), kind, payload);
    if (interceptor === undefined || context === undefined) tell();
    else interceptor.resume(context, tell);
    state.ids.push(id);
  }
  return progress(state, undefined, ctx);
}

function isSendingTo(_state: State, key: string, ctx: EntityContext): boolean {
  return (activationOf(ctx) as Activation).contents.outbox?.hasMessagesFor(`${ctx.key}/${key}`) ?? false;
}

const RELAYS = (['queue', 'workflow'] as const).map((namespace) => {
  const spec = { init: (): State => ({ batches: 0, ids: [] }), on: { progress, forward, isSendingTo } };
  return defineEntityIn(namespace, { url: 'troupe:relay' }, RELAY_NAME, spec) as unknown as EntityType;
});

/** Returns the types together with the relays that they need. */
export const withRelays = (types: readonly EntityType[]): EntityType[] => [
  ...types,
  ...RELAYS.filter((relay) => types.some(({ name }) => relayOf(name) === relay.name)),
];
