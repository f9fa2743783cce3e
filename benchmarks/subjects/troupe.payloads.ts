import { createSystem, defineActor } from 'troupe';
import { checksum, type Delivery, payloadWorkloads } from '../workloads/payloads.ts';

const Checker = defineActor(import.meta, 'Checker', {
  init: () => ({}),
  on: { check: (_state, delivery: Delivery) => checksum(delivery) },
});

export const payloads = payloadWorkloads(async () => {
  const system = await createSystem({ nodes: 1, slowHandler: 60_000 });
  const checker = await system.spawn(Checker, undefined, { node: 'n1' });
  return { ask: (delivery) => checker.ask.check(delivery), close: () => system[Symbol.asyncDispose]() };
});
