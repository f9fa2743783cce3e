/** The limits of the simulated broker, and the faults that it may inject. */
import { mustHaveOnly } from '@troupe/actors';
import { assertOption } from '@troupe/protocol';
import { isCount } from '../is-count.ts';
import { SWARM } from '../swarm.ts';
import type { World } from '../world/world.ts';

/** The limits and faults of the simulated broker. Each run enables a random subset of the allowed faults. */
export interface BrokerFaults {
  /** The most ticks that are added to the latency of a message, which is otherwise 2. */
  readonly delayMax: number;
  /** Whether connections break. Messages in flight are then lost, or overtaken by those of the next connection. */
  readonly disconnects: boolean;
  /** Whether the server restarts. It keeps its streams, and loses the messages in flight. */
  readonly restarts: boolean;
  /** Whether JetStream becomes unavailable for a time. */
  readonly jetStreamOutages: boolean;
  /** Whether JetStream loses its data. */
  readonly jetStreamWipes: boolean;
  /** Whether the server may have a `maxPayload` of only 8 KiB. */
  readonly smallPayloads: boolean;
  /** The size of the largest message, in bytes. */
  readonly maxPayload: number;
  /** The most connections that the server accepts. Each thread of a process opens one. */
  readonly maxConnections: number;
  /** Whether the server has JetStream at all. */
  readonly jetStream: boolean;
}

/** The default limits and faults of the simulated broker. The limits are those of nats-server. */
export const BROKER_FAULTS: BrokerFaults = {
  delayMax: 20,
  disconnects: true,
  restarts: true,
  jetStreamOutages: true,
  jetStreamWipes: true,
  smallPayloads: true,
  maxPayload: 1024 * 1024,
  maxConnections: 65_536,
  jetStream: true,
};

/** A broker with the default limits and no random faults. */
export const NO_BROKER_FAULTS: BrokerFaults = {
  ...BROKER_FAULTS,
  delayMax: 0,
  disconnects: false,
  restarts: false,
  jetStreamOutages: false,
  jetStreamWipes: false,
  smallPayloads: false,
};

const SMALL_PAYLOAD = 8 * 1024;
/** A packet has a header of up to 64 bytes, and a handshake must fit into one. */
const PAYLOAD_MIN = 1024;
const COUNT_MAX = 2 ** 30;

/** Chooses the faults of one run. If every choice is 0, none is enabled. @throws TROUPE_CORE_OPTIONS, TROUPE_OPTION_INVALID */
export function drawBrokerFaults(world: World, given: Partial<BrokerFaults>): BrokerFaults {
  const bounds = boundsOf(given);
  const isOn = (label: string, isAllowed: boolean): boolean =>
    isAllowed && world.choose(`${SWARM}broker ${label}`, 2) === 1;
  const hasDelay = isOn('delay', bounds.delayMax > 0);
  const smallPayloads = isOn('small payloads', bounds.smallPayloads);
  return {
    ...bounds,
    delayMax: hasDelay ? 1 + world.choose(`${SWARM}broker delay strength`, bounds.delayMax) : 0,
    disconnects: isOn('disconnects', bounds.disconnects),
    restarts: isOn('restarts', bounds.restarts),
    jetStreamOutages: isOn('JetStream outages', bounds.jetStreamOutages),
    jetStreamWipes: isOn('JetStream wipes', bounds.jetStreamWipes),
    smallPayloads,
    maxPayload: smallPayloads ? Math.min(bounds.maxPayload, SMALL_PAYLOAD) : bounds.maxPayload,
  };
}

function boundsOf(given: Partial<BrokerFaults>): BrokerFaults {
  mustHaveOnly('the faults of the broker', given, Object.keys(BROKER_FAULTS));
  const entries = Object.entries(BROKER_FAULTS).map(([name, fallback]) => {
    const value = given[name as keyof BrokerFaults] ?? fallback;
    const least = name === 'maxPayload' ? PAYLOAD_MIN : 0;
    if (typeof fallback === 'boolean') assertOption(typeof value === 'boolean', `${name} to be a boolean`, value);
    else {
      const isValid = isCount(value, COUNT_MAX) && Number(value) >= least;
      assertOption(isValid, `${name} to be an integer from ${least} to ${COUNT_MAX}`, value);
    }
    return [name, value];
  });
  return Object.fromEntries(entries) as BrokerFaults;
}
