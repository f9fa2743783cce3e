/**
 * Repeats deliveries between entities much later. A former owner of the sender can do so at any time, but random faults
 * seldom keep one unaware for that long.
 */
import type { System } from '@troupe/actors';
import { NAMESPACES, qualified, routerFor } from '@troupe/entity/internal';
import type { SimulatedProcess } from '@troupe/sim';

const SHARE = 0.5;
const DELAY_MAX = 3_000;

/** Affects the deliveries that the main node sends. */
export function duplicateDeliveries({ kernel }: System, { random, sleep }: SimulatedProcess): void {
  for (const namespace of NAMESPACES) {
    const router = routerFor(kernel, qualified(namespace, ''));
    const call = router.call.bind(router);
    router.call = (request, signal) => {
      const isDelivery = request.kind === null && (request.payload as { op?: string } | undefined)?.op === 'deliver';
      if (isDelivery && 1 - random() < SHARE)
        sleep(Math.floor(random() * DELAY_MAX))
          .then(() => call(request))
          .catch(() => {});
      return call(request, signal);
    };
  }
}
