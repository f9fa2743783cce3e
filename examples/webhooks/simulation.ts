/** Runs service.ts in a simulated process, which crashes while its connections are reset, stalled and cut off. */
import { randomUUID } from 'node:crypto';
import { defineProcessSimulation, NO_BROKER_FAULTS, type ProcessWorld } from 'troupe/sim';
import { json, Receiver, SECRET } from './customer.ts';
import { startService } from './service.ts';

const simulation = defineProcessSimulation({
  name: 'webhooks',
  observed: () => ({ accepted: [] as string[], receiver: new Receiver() }),
  processes: { api: () => startService() },
  faults: { processes: { gapMax: 1_500, lengthMax: 1_000 }, broker: NO_BROKER_FAULTS },
  safetyTicks: 4_000,
  async run(world) {
    const { accepted, receiver } = world.observed;
    world.serve('https://acme.test', (request) =>
      !world.isHealed && world.choose('busy', 8) === 7 ? new Response(null, { status: 503 }) : receiver.answer(request),
    );
    await world.whenUp('api');
    const target = { url: 'https://acme.test/hooks', secret: SECRET };
    while ((await send(world, 'PUT', 'acme', target)) !== 200) await world.sleep(300);

    for (let number = 1; !world.isHealed; number++) {
      const event = { id: `event-${number}`, type: 'paid' };
      const publish = () => send(world, 'POST', 'acme/events', event);
      let outcome = await publish();
      while (outcome === 'unknown') outcome = await publish();
      if (outcome === 202) {
        accepted.push(event.id);
        world.completed();
      }
      await world.sleep(200);
    }
  },
  always: {
    'no event is handled twice': ({ observed: { receiver } }) =>
      new Set(receiver.handled).size === receiver.handled.length || `${receiver.handled.at(-1)} was handled twice`,
  },
  eventually: {
    'every accepted event is handled': ({ observed }) =>
      observed.accepted.every((id) => observed.receiver.handled.includes(id)),
  },
  sometimes: {
    'a delivery is repeated': ({ observed }) => observed.receiver.repeated > 0,
    'the service loses power': ({ exits }) => exits.some(({ reason }) => reason === 'power-loss'),
    'the service stops gracefully': ({ exits }) => exits.some(({ reason }) => reason === 'stopped'),
  },
});

export default simulation;

export const bugs = [
  {
    id: 'double-delivery',
    what: 'every attempt has a new idempotency key',
    inject: (): typeof simulation => ({
      ...simulation,
      processes: { api: () => startService({ keyOf: () => randomUUID() }) },
    }),
  },
];

/** Returns the status of the response, or what the client knows without one. */
async function send(
  world: Pick<ProcessWorld, 'fetch'>,
  method: string,
  path: string,
  body: unknown,
): Promise<number | 'not sent' | 'unknown'> {
  try {
    return (await world.fetch(`http://api:8080/subscriptions/${path}`, json(method, body))).status;
  } catch (error) {
    return Object((error as Error).cause).code === 'ECONNREFUSED' ? 'not sent' : 'unknown';
  }
}
