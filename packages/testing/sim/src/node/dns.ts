/** Resolves the host names of the simulated network. */
import os from 'node:os';
import type { AnyFunction } from '../guards/guards.ts';
import type { Call, Patch, StandIns } from './stand-in.ts';

export const NAME_LOOKUPS: StandIns = {
  'dns.lookup'(call, host: string, ...rest: unknown[]) {
    const callback = rest.pop() as AnyFunction;
    const found = lookUp(call, host, rest[0]);
    const results = Array.isArray(found) ? [found] : [found.address, found.family];
    call.thread.complete(1, 'lookup', () => callback(null, ...results));
  },
  'dns/promises.lookup'(call, host: string, options: unknown) {
    const found = lookUp(call, host, options);
    return new Promise((resolve) => call.thread.complete(1, 'lookup', () => resolve(found)));
  },
};

export function hostNamePatches(): Patch[] {
  // Fastify logs one line for each interface, so the real ones would make a diagram depend on the machine.
  const interfaces = ({ node, thread }: Call): object => {
    const address = node.network.addressOf(thread.machine);
    const mac = '00:00:00:00:00:00';
    return { eth0: [{ address, netmask: '255.0.0.0', family: 'IPv4', mac, internal: false, cidr: `${address}/8` }] };
  };
  return [
    [os, 'hostname', ({ thread }) => thread.machine],
    [os, 'networkInterfaces', interfaces],
  ];
}

interface Address {
  readonly address: string;
  readonly family: 4;
}

function lookUp({ node }: Call, host: string, options: unknown): Address | Address[] {
  const found: Address = { address: node.network.addressOf(host), family: 4 };
  return Object(options).all === true ? [found] : found;
}
