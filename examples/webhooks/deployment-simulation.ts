/** Deploys the second version under load, rolls it back, and deploys it again. Two replicas share a PostgreSQL server. */
import { defineProcessSimulation, type ProcessMain, simulatedPostgres } from 'troupe/sim';
import { json, Receiver, SECRET } from './customer.ts';
import * as first from './start-v1.ts';
import * as second from './start-v2.ts';

const REPLICAS = ['a', 'b'] as const;
const SUBSCRIPTIONS = ['acme', 'globex'];

/** `load` would give each start fresh modules, but importing Fastify again takes most of a seed's time. */
function release(start: () => Promise<unknown>): ProcessMain<unknown, unknown> {
  return () => {
    Object.assign(process.env, { DATABASE_URL: 'postgres://app@db/app', THREADS: '0' });
    return start();
  };
}

const RELEASES = { 1: release(first.start), 2: release(second.start) };

export default defineProcessSimulation({
  name: 'webhooks-deployment',
  observed: () => ({
    receiver: new Receiver(),
    accepted: [] as string[],
    failures: [] as string[],
    unreadable: 0,
    pings: [] as string[],
  }),
  processes: { db: await simulatedPostgres(), a: RELEASES[1], b: RELEASES[1] },
  faults: false,
  async run(world) {
    const { observed } = world;
    /** The replicas that the load balancer uses, with their versions. */
    const serving = new Map<string, 1 | 2>(REPLICAS.map((name) => [name, 1]));
    const send = (replica: string, method: string, path: string, body: unknown) =>
      world.fetch(`http://${replica}:8080/subscriptions/${path}`, json(method, body));

    world.serve('https://customer.test', async (request) => {
      const key = request.headers.get('idempotency-key');
      if (key?.startsWith('workflow:Ping')) observed.pings.push(key);
      await world.sleep(world.pick('response time', [0, 300, 1_200]));
      return await observed.receiver.answer(request);
    });
    await Promise.all(REPLICAS.map(world.whenUp));
    const target = { url: 'https://customer.test/hooks', secret: SECRET };
    const subscribe = async (name: string): Promise<void> => {
      while ((await send('a', 'PUT', name, target)).status !== 200) await world.sleep(700);
    };
    await Promise.all(SUBSCRIPTIONS.map(subscribe));

    let count = 0;
    async function request(): Promise<void> {
      await world.sleep(world.choose('pause', 100));
      const [replica, version] = world.pick('replica', [...serving]);
      const route = version === 2 ? world.pick('route', ['events', 'pings']) : 'events';
      const event = { id: `event-${++count}`, type: 'paid' };
      const response = await send(replica, 'POST', `${world.pick('customer', SUBSCRIPTIONS)}/${route}`, event);
      const text = await response.text();
      if (response.status === 202) {
        observed.accepted.push(event.id);
        world.completed();
      }
      // The first version cannot read a migrated state, so a rollback blocks it until the second one returns.
      else if (text.includes('TROUPE_ENTITY_UNREADABLE') && ![...serving.values()].includes(2)) observed.unreadable++;
      else observed.failures.push(`${route} on ${replica}: ${response.status} ${text}`);
    }

    const rollsBackAll = world.choose('rollback', 2) === 1;
    const steps = rollsBackAll ? 'a2 b2 a1 b1 a2' : 'a2 a1 b2';
    for (const step of steps.split(' ')) {
      const [replica, version] = [step[0] as 'a' | 'b', Number(step[1]) as 1 | 2];
      serving.delete(replica);
      await Promise.all([world.upgrade(replica, RELEASES[version]), request()]);
      serving.set(replica, version);
      await Promise.all([request(), request()]);
    }
  },
  always: {
    'no call fails while a replica can run it': ({ observed }) => observed.failures[0] ?? true,
    'no step runs twice': ({ observed: { pings } }) => new Set(pings).size === pings.length || `${pings.at(-1)} did`,
  },
  eventually: {
    'every accepted event is handled once': ({ observed: { accepted, receiver } }) =>
      accepted.every((id) => receiver.handled.filter((each) => each === id).length === 1),
  },
  sometimes: {
    'the new workflow runs': ({ observed }) => observed.pings.length > 0,
    'a rollback meets a migrated state': ({ observed }) => observed.unreadable > 0,
  },
});
