/** One server process. It runs entities, locks and sagas, and performs the calls that the main program sends it. */

import { flushCompileCache } from 'node:module';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import * as durable from 'troupe/durable';
import * as lock from 'troupe/lock';
import { nats } from 'troupe/nats';
import * as saga from 'troupe/saga';
import { allowAdmin } from 'troupe/service';
import { Order, Tally } from './services.ts';

export interface Settings {
  readonly servers: string;
  readonly cluster: string;
  readonly name: string;
  readonly directory: string;
  /** The directory of the backups to restore. */
  readonly backups?: string;
}

const { servers, cluster, name, directory, backups } = JSON.parse(process.argv[2] as string) as Settings;

// The server exits with the program that started it.
process.on('disconnect', () => process.exit());

const system = await createSystem({
  cluster: nats({ servers, name: cluster, process: name, peerTimeout: 3_000, evictAfter: 3_000 }),
  logLevel: 'fatal',
});

/** The founding list keeps working after members have changed. */
const placed = (service: string) => ({
  name: service,
  processes: ['a', 'b', 'c'],
  storage: { directory: join(directory, service), ...(backups !== undefined && { restore: join(backups, service) }) },
});
const [entities, locks, orders] = await Promise.all([
  durable.start(system, { entities: [Tally], ...placed('entities') }),
  lock.start(system, { ttl: 2_000, ...placed('locks') }),
  saga.start(system, { saga: Order, lease: 2_000, ...placed('orders') }),
]);
const services = [entities, locks, orders];
await allowAdmin(system, { services, commands: ['backup', 'members'] });

const limit = { timeout: 3_000 };
const calls = {
  /** Uses each service once, and returns the lock's fencing token. It can be repeated. */
  async work({ client, number }: { readonly client: string; readonly number: number }): Promise<number> {
    await system.entity(Tally, client).ask.count(number, limit);
    await orders.run(undefined, { id: `${client}-${number}`, ...limit });
    return await locks.withLock(client, ({ token }) => token, limit);
  },
  /** Returns the voters of each service, such as 'abc'. */
  voters: (_: null) =>
    Promise.all(
      services.map(async (service) =>
        [...(await service.listMembers(limit))].flatMap(([id, role]) => (role === 'voter' ? id : [])).join(''),
      ),
    ),
  addMember: async (member: string) => void (await Promise.all(services.map((service) => service.addMember(member)))),
  backup: async ({ service, file }: { readonly service: string; readonly file: string }) =>
    void (await services.find(({ name }) => name === service)?.backup(file)),
  tally: (client: string) => system.entity(Tally, client).ask.read(undefined, limit),
  token: (key: string) => locks.withLock(key, ({ token }) => token, limit),
  completed: async (_: null) => (await orders.list({ status: 'completed', ...limit })).map(({ id }) => id),
};
export type Calls = typeof calls;

process.on('message', ({ id, call, argument }: { id: number; call: keyof Calls; argument: never }) => {
  Promise.resolve(calls[call](argument)).then(
    (value) => process.send?.({ id, value }),
    (error: Error) => process.send?.({ id, error: error.message }),
  );
});
// Node.js writes the cache only on a normal exit, and this process will be killed.
flushCompileCache();
process.send?.({ id: 0 });
