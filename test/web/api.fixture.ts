import type { System } from 'troupe';
import { type StartOptions, start } from 'troupe/durable';
import { type Access, createGateway, type GatewayLimits, type GatewayUser } from 'troupe/web';
import { z } from 'zod';
import { Counter, Jobs, Room, Sum } from './definitions.fixture.ts';

export type Api = Awaited<ReturnType<typeof startApi>>['gateway'];

/** A token is `USER` or `USER EXPIRY`. A key `USER:…` is private. */
export async function startApi(
  system: System,
  storage: NonNullable<StartOptions['storage']>,
  limits: GatewayLimits = {},
  isCheckHung = ({ name }: Access<GatewayUser>): boolean => name === 'hung',
) {
  const { queues, workflows } = await start(system, { entities: [Room], queues: [Jobs], workflows: [Sum], storage });
  const banned = new Set<string>();
  /** The errors that the next calls of each function throw. */
  const faults = { authenticate: [] as object[], authorize: [] as object[] };
  const authorize = (access: Access<GatewayUser>): boolean | Promise<boolean> => {
    const { user, key } = access;
    checks.push(key);
    if (isCheckHung(access)) return new Promise(() => {});
    if (faults.authorize.length > 0) throw faults.authorize.shift();
    return !banned.has(user.id) && (!key.includes(':') || key.startsWith(`${user.id}:`));
  };
  const checks: string[] = [];
  const createReplica = () =>
    createGateway(system, {
      limits,
      origins: ['https://app.test'],
      authenticate({ headers }) {
        if (faults.authenticate.length > 0) throw faults.authenticate.shift();
        const [id, expiry = Infinity] = headers.authorization?.split(' ') ?? [];
        return id === undefined ? undefined : { id, expiresAt: Number(expiry) };
      },
      routes(expose) {
        const room = expose.entity(Room, authorize);
        const counter = expose.actor(Counter, authorize);
        const job = expose.queue(queues, Jobs, authorize);
        const sum = expose.workflow(workflows, Sum, authorize);
        return {
          room: {
            post: room.ask('post', z.string().max(20), (text, { user }) => `${user.id}: ${text}`),
            say: room.ask('say', z.string()),
            pin: room.ask('pin', z.int()),
            hung: room.ask('reset'),
            slow: room.ask('slow', z.int()),
            cancellable: room.ask('cancellable', z.int()),
            page: room.view('page'),
            tokens: room.follow('tokens'),
            answer: room.stream('tokens'),
            echo: room.ask('echo', z.any()),
            fail: room.ask('fail', z.boolean()),
            events: room.events(),
            count: room.view('count'),
            greeting: room.view('greeting', undefined, (_none, { user }) => user.id),
            numbers: room.stream('numbers', z.int()),
            live: room.follow('numbers', z.int()),
            flood: room.stream('flood'),
          },
          counter: { add: counter.ask('add'), letters: counter.stream('letters') },
          job: { add: job.enqueue(z.string()), get: job.get(), cancel: job.cancel() },
          sum: {
            begin: sum.begin(z.int()),
            add: sum.send('number', z.int()),
            get: sum.get(),
            cancel: sum.cancel(),
            progress: sum.progress(),
          },
        };
      },
    });
  return { system, gateway: createReplica(), createReplica, queues, banned, faults, checks };
}
