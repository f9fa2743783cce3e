/** An application under virtual time, and the incidents that can happen to it between two actions of a test. */
import * as fc from 'fast-check';
import { type StartOptions, start } from 'troupe/durable';
import { type EntityStore, openEntityStore } from 'troupe/entity';
import { testSystem } from 'troupe/testkit';

export const [MINUTE, HOUR] = [60_000, 3_600_000];

export type Incident = 'none' | 'stop' | 'crash' | 'outage' | 'downtime';
/** Each of these takes less than two minutes. */
export const briefIncident: fc.Arbitrary<Incident> = fc.constantFrom('none', 'none', 'stop', 'crash', 'outage');
export const incident: fc.Arbitrary<Incident> = fc.oneof(
  { weight: 5, arbitrary: briefIncident },
  fc.constant('downtime' as const),
);

type Application = Awaited<ReturnType<typeof start>>;

export async function openApplication(
  definitions: Omit<StartOptions, 'storage'>,
  onStart?: (app: Application) => void,
) {
  const store = await openEntityStore(undefined as never, 'memory');
  const system = testSystem();
  let isDown = false;
  const storage: EntityStore = {
    ...store,
    acceptsAnyType: true,
    save: (changes) => (isDown ? Promise.reject(new Error('the disk is down')) : store.save(changes)),
  };
  async function open(): Promise<Application> {
    const app = await start(system, { ...definitions, storage });
    onStart?.(app);
    return app;
  }
  const kit = {
    system,
    app: await open(),
    /** Lets time pass, and resolves with the value of a call or the code of its error. */
    async settle(call: Promise<unknown>, delay = 100): Promise<unknown> {
      const outcome = call.catch(({ code }) => code);
      await system.advance(delay);
      return await outcome;
    },
    async suffer(incident: Incident): Promise<void> {
      if (incident === 'none') return;
      // A process that can save nothing more leaves the same data as one that has crashed.
      isDown = incident === 'crash' || incident === 'outage';
      await (incident === 'outage' ? system.advance(5_000) : kit.settle(kit.app.close(), MINUTE));
      isDown = false;
      if (incident === 'downtime') await system.advance(48 * HOUR);
      if (incident === 'outage') await system.advance(MINUTE);
      else kit.app = await open();
    },
    [Symbol.asyncDispose]: () => system[Symbol.asyncDispose](),
  };
  return kit;
}
