/** A service from `defineService`. Each member has keys of its own, so no replica can hide a write that it has lost. */
import { keyValue } from '@troupe/check';
import type { Core, NodeId, RequestId, Shape } from '@troupe/protocol';
import { defineService } from '@troupe/service-kit';
import { backup } from '../administration.ts';
import { CallHistory } from '../call-history.ts';
import { idOf, keyFor, valueFor } from '../values.ts';
import { type Caller, defineWorkload, THREE } from '../workload.ts';

type Put = { readonly kind: 'put'; readonly key: string; readonly value: string };

type Shard = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  /** `writes` are not durable yet, so reads do not see them. */
  State: { readonly values: Map<string, string>; readonly writes: Put[] };
  Request: Put | { readonly kind: 'get'; readonly key: string };
  Reply: string | null;
  Token: RequestId;
  Record: Put;
  Durable: Map<string, string>;
}>;

const shard: Core<Shard> = {
  name: 'shard',
  rejectsOlderCopy: true,
  init: (_options, values = new Map()) => ({ values, writes: [] }),
  fold: (values = new Map(), { key, value }) => values.set(key, value),
  step({ values, writes }, event, out) {
    if (event.kind === 'request' && event.id !== null) {
      if (event.request.kind === 'get') return out.reply(event.id, values.get(event.request.key) ?? null);
      writes.push(event.request);
      out.persist(event.id, event.request);
    } else if (event.kind === 'persisted') {
      const { key, value } = writes.shift() as Put;
      values.set(key, value);
      out.reply(event.token, null);
    } else if (event.kind === 'persist-failed') {
      writes.shift();
      out.forget(event.token);
    }
  },
};

export const Shards = defineService(import.meta, 'Shards', shard, { isReadOnly: ({ kind }) => kind === 'get' });

type ShardsCaller = Caller<Awaited<ReturnType<typeof Shards.attach>>>;

const memberOf = (key: string): string => THREE[Number(key.at(-1))] as string;

export const ownServiceWorkload = defineWorkload({
  name: 'own service',
  processes: THREE,
  // A put is not idempotent, and needs the member that has its key. A backup needs every member.
  plannedErrors: ['TROUPE_SERVICE_OUTCOME_UNKNOWN', 'backup TROUPE_SERVICE_UNAVAILABLE'],
  start: (system, placement): Promise<ShardsCaller['handle']> => Shards.start(system, placement),
  attach: (ctx) => Shards.attach(ctx),
  operations: {
    backup,
    put: ({ handle, options, settings }: ShardsCaller, [key, id]: [string, number]) =>
      handle.request({ kind: 'put', key, value: valueFor(id, settings) }, { ...options, member: memberOf(key) }),
    get: async ({ handle, options, settings }: ShardsCaller, key: string) =>
      idOf(await handle.request({ kind: 'get', key }, { ...options, member: memberOf(key) }), settings),
    answering: async ({ handle, options }: ShardsCaller, _: null) =>
      [...(await handle.status(options)).values()].filter((status) => !(status instanceof Error)).length,
  },
  history: () => new CallHistory(),
  operate(client, history) {
    const id = client.nextId();
    const key = keyFor(id, client.choose('member', THREE.length));
    return client.choose('put', 2) === 1
      ? history.add(client.id, { f: 'put', key, value: id }, () => client.call('put', [key, id]))
      : history.add(client.id, { f: 'get', key }, () => client.call('get', key));
  },
  async finish(client, history) {
    await client.until('answering', null, (count) => count === THREE.length);
    for (const key of history.keys)
      await history.addFinal(client.id, { f: 'get', key }, () => client.until('get', key));
    client.reach('a history is checked');
  },
  promises: { 'each member is linearizable': (history) => history.isLinearizable(keyValue()) },
  sometimes: ['a history is checked'],
});
