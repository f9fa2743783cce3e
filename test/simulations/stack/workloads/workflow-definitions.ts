/** The workflow of the workflow workload. */
import { currentProcess } from '@troupe/actors/host';
import { defineWorkflow, StepRejection } from '@troupe/workflow';

export const PARCEL_MISSING = 'the parcel is missing';

const retry = { attempts: Infinity };

/** Sometimes parks its run, until a client retries it. */
function compensate(): void {
  if (currentProcess()?.host.choose('parking', 3) === 2) throw new StepRejection(PARCEL_MISSING);
}

/** Packs two parcels in parallel, waits for a payment, and sleeps. Every third order is then rejected. */
export const Delivery = defineWorkflow(
  import.meta,
  'Delivery',
  async (flow, { id, value }: { id: number; value: string }) => {
    const packed = ['left', 'right'].map((name, index) =>
      flow.step(name, ({ ctx }) => ctx.sleep(((id + index) % 2) * 40).then(() => name), { retry, compensate }),
    );
    const first = await Promise.race(packed);
    await flow.step(`label ${first}`, () => value, { retry });
    await Promise.all(packed);
    const paid = await flow.waitFor<number>('payment');
    await flow.sleep(1_200);
    if (id % 3 === 0) await flow.step('reject', () => Promise.reject(new StepRejection('no courier')));
    return paid;
  },
);
