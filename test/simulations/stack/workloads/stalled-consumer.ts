/**
 * A Raft store beside a user's actors that are stalled. Each process has a consumer, and a producer for the consumer of
 * each other process. They share their threads with the Raft members. The consumers stall until the end of the run.
 */
import { type Cluster, type Context, defineActor, type Ref, type RefOf } from '@troupe/actors';
import * as raft from '@troupe/raft/service';
import { type Caller, defineWorkload, THREE } from '../workload.ts';

/** Large, so that few messages exceed the overflow allowance of a node. */
const PADDING = 'x'.repeat(100_000);
/** The ticks between two messages of a producer. */
const PERIOD = 40;
/** A producer counts as paused if it has not run for this many ticks. */
const PAUSED_TICKS = 1_000;
/** The time in which every process must commit a write while all producers are paused. */
const WRITE_TICKS = 20_000;

export const StalledStore = raft.defineRaft(import.meta, 'StalledStore', raft.keyValue());

/** The stalled consumer and the paused producers of a process cannot answer, so they report here. */
export const Monitor = defineActor(import.meta, 'Monitor', {
  init: () => ({ isStalled: true, sentAt: {} as Record<string, number>, caughtUp: new Set<string>(), disorder: '' }),
  on: {
    isStalled: (state) => state.isStalled,
    release: (state) => void (state.isStalled = false),
    sending(state, to: string, ctx) {
      state.sentAt[to] = ctx.now();
      return state.isStalled;
    },
    caughtUp: (state, from: string) => void state.caughtUp.add(from),
    disorder: (state, text: string) => void (state.disorder ||= text),
    report: ({ sentAt, caughtUp, disorder }, _: undefined, ctx) => ({
      paused: Object.values(sentAt).filter((at) => ctx.now() - at > PAUSED_TICKS).length,
      caughtUp: caughtUp.size,
      disorder,
    }),
  },
});
type MonitorRef = RefOf<typeof Monitor>;

interface Item {
  readonly from: string;
  /** Identifies the producer's incarnation. */
  readonly series: number;
  readonly serial: number;
  /** Empty once the producer's process has been released. */
  readonly padding: string;
}

export const Consumer = defineActor(import.meta, 'Consumer', {
  init: (monitor: MonitorRef) => ({ monitor, last: new Map<string, number>() }),
  mailbox: { capacity: 2 },
  on: {
    async take({ monitor, last }, { from, series, serial, padding }: Item, ctx: Context) {
      while (await monitor.ask.isStalled(undefined, { timeout: Infinity })) await ctx.sleep(500);
      const previous = last.get(`${from}/${series}`) ?? 0;
      if (serial <= previous) monitor.tell.disorder(`message ${serial} from '${from}' came after ${previous}`);
      last.set(`${from}/${series}`, serial);
      if (padding === '') monitor.tell.caughtUp(from);
    },
  },
});

interface Route {
  readonly monitor: MonitorRef;
  readonly from: string;
  readonly to: string;
}

export const Producer = defineActor(import.meta, 'Producer', {
  init: (route: Route) => ({ ...route, series: 0, serial: 0 }),
  hooks: {
    started(state, ctx: Context) {
      state.series = ctx.now();
      ctx.after(PERIOD, 'produce');
    },
  },
  on: {
    async produce(state, _: undefined, ctx: Context) {
      const { monitor, from, to, series } = state;
      const padding = (await monitor.ask.sending(to, { timeout: Infinity })) ? PADDING : '';
      for (const consumer of (await ctx.find(`consumer of ${to}`)) as readonly Ref<{ take(item: Item): void }>[])
        consumer.tell.take({ from, series, serial: ++state.serial, padding });
      ctx.after(PERIOD, 'produce');
    },
  },
});

interface Handle {
  readonly store: raft.KeyValueStore;
  /** Unset in an actor. */
  readonly own?: { readonly process: string; readonly monitor: MonitorRef };
}

export const stalledConsumerWorkload = defineWorkload({
  name: 'stalled consumer',
  processes: THREE,
  async start(system, placement): Promise<Handle> {
    const store = new raft.KeyValueStore(await raft.start(system, { machine: StalledStore, ...placement }));
    const cluster = system.cluster as Cluster;
    const { process } = cluster;
    const { node = 'main' } = placement;
    const monitor = await system.spawn(Monitor, undefined, { node: 'main' });
    await cluster.allow(Consumer);
    await system.spawn(Consumer, monitor, { node, offer: `consumer of ${process}` });
    for (const to of THREE) if (to !== process) await system.spawn(Producer, { monitor, from: process, to }, { node });
    return { store, own: { process, monitor } };
  },
  attach: async (ctx): Promise<Handle> => ({
    store: new raft.KeyValueStore(await raft.attach(ctx, { machine: StalledStore })),
  }),
  operations: {
    put: async ({ handle, options }: Caller<Handle>, id: number) => void (await handle.store.put('key', id, options)),
    /** Also ends the stall of the process, with `releases`. */
    async report({ handle: { own } }: Caller<Handle>, releases: boolean) {
      if (releases) own?.monitor.tell.release();
      return own && { process: own.process, ...(await own.monitor.ask.report()) };
    },
  },
  history: () => ({ cutOff: new Set<string>(), disorder: '' }),
  operate: (client) => client.call('put', client.nextId()),
  async finish(client, history) {
    const untilAll = async (releases: boolean, count: 'paused' | 'caughtUp'): Promise<void> => {
      const done = new Set<string>();
      await client.until('report', releases, (report) => {
        history.disorder ||= report?.disorder ?? '';
        if (report?.[count] === THREE.length - 1) done.add(report.process);
        return done.size === THREE.length;
      });
    };
    await untilAll(false, 'paused');
    client.reach('all producers are paused');
    history.cutOff = new Set(THREE);
    for (const end = client.now + WRITE_TICKS; history.cutOff.size > 0 && client.now < end;) {
      const process = (await client.until('report', false))?.process as string;
      if ((await client.call('put', client.nextId(), true)).type === 'ok') history.cutOff.delete(process);
      await client.sleep(PERIOD);
    }
    await untilAll(true, 'caughtUp');
  },
  promises: {
    'every process commits while its producers are paused': ({ cutOff }) =>
      cutOff.size === 0 || `no write succeeded in ${[...cutOff].join(', ')}`,
    "a consumer gets each producer's messages in order": ({ disorder }) => disorder === '' || disorder,
  },
  sometimes: ['all producers are paused'],
});
