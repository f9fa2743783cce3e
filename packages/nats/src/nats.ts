/** The `cluster` option for NATS. */

import type { ClusterOption } from '@troupe/actors';
import { connectMain } from './main/main-network.ts';
import { type NatsOptions, settingsOf } from './options.ts';

/**
 * Makes a system one process of a cluster that communicates over NATS. Pass the result to `createSystem` as `cluster`.
 *
 * @throws TROUPE_OPTION_INVALID
 * @example
 * ```ts
 * import { createSystem } from 'troupe';
 * import { nats } from 'troupe/nats';
 *
 * await using system = await createSystem({
 *   definitions: [Counter],
 *   cluster: nats({ servers: '127.0.0.1:4222', name: 'shop', process: 'a' }),
 * });
 * for (const counter of await system.find(Counter)) console.log(counter.node);
 * ```
 */
export function nats(options: NatsOptions): ClusterOption {
  // The settings stay in this closure, so logging the options of `createSystem` does not reveal credentials.
  const settings = settingsOf(options);
  return { connect: (definitions, load, broker) => connectMain(settings, definitions, load, broker) };
}
