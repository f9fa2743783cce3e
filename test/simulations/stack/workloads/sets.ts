/** Three services from `troupe/compose` that each keep a growing set. Their cores rebuild a lost store from the others. */
import { durableCausal } from '@troupe/broadcast';
import { protocol, replicated } from '@troupe/compose';
import { defineProtocol, defineReplicated, type ProtocolService } from '@troupe/compose/service';
import type { CoreRequestOptions } from '@troupe/service-kit';
import { type Caller, defineWorkload, type Placement, THREE, type Workload } from '../workload.ts';

interface SetHandle {
  readonly ask: {
    add(id: number, options: CoreRequestOptions): Promise<unknown>;
    list(payload: undefined, options: CoreRequestOptions): Promise<readonly number[]>;
  };
}

const init = (): { ids: number[] } => ({ ids: [] });
const insert = ({ ids }: { ids: number[] }, id: number): void => void ids.push(id);
const list = ({ ids }: { ids: number[] }): number[] => ids;
const table = { init, on: { add: insert }, reads: { list } };

export const OrderedSet = defineReplicated(import.meta, 'OrderedSet', replicated(table), 'broadcast');

/** Without a total order, concurrent calls must commute. Appending does not, and health would report the difference. */
function insertSorted({ ids }: { ids: number[] }, id: number): void {
  ids.splice(ids.findLastIndex((other) => other < id) + 1, 0, id);
}

export const CausalSet = defineReplicated(
  import.meta,
  'CausalSet',
  replicated({ ...table, on: { add: insertSorted } }, durableCausal()),
  'broadcast',
);

export const QuorumSet = defineProtocol(
  import.meta,
  'QuorumSet',
  protocol({
    init,
    reads: { own: list },
    writes: { insert },
    on: {
      *add({ majority }, id: number) {
        yield* majority.insert(id);
      },
      *list({ majority }) {
        return (yield* majority.own()).flat();
      },
    },
    rebuild: (others) => ({ ids: [...new Set(others.flatMap(list))] }),
  }),
);

/** @param isOnSenderOnly whether an accepted call may be on one disk only. It then counts once another member has it. */
function setWorkload(
  name: string,
  service: ProtocolService<SetHandle, Placement, object>,
  isOnSenderOnly = false,
): Workload {
  return defineWorkload({
    name,
    processes: THREE,
    canJoin: true,
    start: (system, placement) => service.start(system, placement),
    attach: (ctx) => service.attach(ctx),
    operations: {
      add: async ({ handle, options }: Caller<SetHandle>, [id, member]: [number, string]) =>
        void (await handle.ask.add(id, { ...options, member })),
      list: ({ handle, options }: Caller<SetHandle>, member: string) =>
        handle.ask.list(undefined, { ...options, member }),
    },
    history: () => ({ acknowledged: [] as number[], lists: new Map<string, readonly number[]>() }),
    async operate(client, { acknowledged }) {
      const id = client.nextId();
      const sender = client.pick('member', THREE);
      if ((await client.call('add', [id, sender])).type !== 'ok') return;
      if (!isOnSenderOnly) return acknowledged.push(id);
      const seen = await client.call('list', sender === 'a' ? 'b' : 'a');
      return seen.type === 'ok' && seen.value.includes(id) && acknowledged.push(id);
    },
    async finish(client, { acknowledged, lists }) {
      // A causal read is local, and a member may not have delivered everything yet.
      const deadline = client.now + (isOnSenderOnly ? 10_000 : 0);
      const isSettled = (ids: readonly number[]): boolean =>
        client.now >= deadline || acknowledged.every((id) => ids.includes(id));
      for (const member of THREE) lists.set(member, await client.until('list', member, isSettled));
    },
    promises: {
      'no acknowledged write is lost': ({ acknowledged, lists }) => {
        for (const [member, ids] of lists) {
          const lost = acknowledged.filter((id) => !ids.includes(id));
          if (lost.length > 0) return `${member} lacks ${lost.join(', ')}`;
        }
        return true;
      },
    },
    sometimes: [],
  });
}

export const setWorkloads: readonly Workload[] = [
  setWorkload('total order', OrderedSet),
  setWorkload('causal order', CausalSet, true),
  setWorkload('own protocol', QuorumSet),
];
