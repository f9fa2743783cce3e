/** A service that charges again when the bank's response is lost. */
import { createServer } from 'node:http';
import { pino } from 'pino';
import { defineProcessSimulation } from 'troupe/sim';

const log = pino();
const { now } = Date;

function api(): void {
  createServer(async ({ url }, response) => {
    const charge = (): Promise<unknown> => fetch(`https://bank.test${url}`, { method: 'POST' }).catch(() => {});
    log.info(`charging in ${new Date(now()).getUTCFullYear()}`);
    if ((await charge()) === undefined) await charge();
    response.end();
  }).listen(80);
}

export default defineProcessSimulation({
  name: 'charges',
  observed: (): string[] => [],
  processes: { api },
  async run(world) {
    world.serve('https://bank.test', ({ url }) => Response.json(world.observed.push(url), { status: 201 }));
    log.info('the scenario begins');
    await world.whenUp('api');
    for (let order = 1; order <= 10; order++) await world.fetch(`http://api/orders/${order}`).catch(() => {});
  },
  always: { 'each order is charged once': ({ observed }) => new Set(observed).size === observed.length },
});
