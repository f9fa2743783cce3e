import { readFileSync } from 'node:fs';
import { defineProcessSimulation, NO_BROKER_FAULTS, type ProcessMain, simulatedPostgres } from 'troupe/sim';

const db = await simulatedPostgres(readFileSync(new URL('./schema.sql', import.meta.url), 'utf8'));
const api: ProcessMain<unknown, unknown> = ({ load }) => load(new URL('./service.ts', import.meta.url));

export default defineProcessSimulation({
  name: 'crash-test',
  processes: { db, api },
  faults: { broker: NO_BROKER_FAULTS },
  observed: () => ({ acknowledged: 0, deposits: 0, balance: 0 }),
  async run(world) {
    const send = (method: string, path: string) =>
      world.fetch(`http://api:3000${path}`, { method, signal: AbortSignal.timeout(3_000) }).catch(Response.error);
    let acknowledged = 0;
    for (let id = 0; id < 6; id += 2) {
      await world.sleep(300);
      const responses = await Promise.all([send('PUT', `/deposits/${id}`), send('PUT', `/deposits/${id + 1}`)]);
      acknowledged += responses.filter(({ ok }) => ok).length;
    }
    world.heal();
    let account: Response;
    while (!(account = await send('GET', '/account')).ok) await world.sleep(500);
    Object.assign(world.observed, await account.json(), { acknowledged });
  },
  always: {
    'no deposit counts twice': ({ observed: { balance, deposits } }) => balance <= deposits,
    'no deposit is lost': ({ observed: { balance, deposits, acknowledged } }) =>
      balance >= Math.max(deposits, acknowledged),
  },
});
