/** A faulty party of PBFT, which has the keys of a client and of one replica, submits a switch. */
import type { System } from '@troupe/actors';
import { Connection, cryptographyOf, encodeSwitch, switchDigest } from '@troupe/pbft/internal';
import type { NodeId } from '@troupe/protocol';
import { clientHost, findMembers } from '@troupe/service-kit';
import { GROUP, KEYS, REPLICAS } from './application.ts';

const FORGER = 'd';
const CLIENT = 'client';
const WAIT_MILLISECONDS = 500;
const SETTINGS = {
  group: GROUP,
  nodes: REPLICAS as readonly NodeId[],
  faults: 1,
  quorum: 3,
  authentication: 'mac',
  requestBytesMax: 1 << 16,
} as const;

function cryptographyFor(party: string): ReturnType<typeof cryptographyOf> {
  return cryptographyOf({ ...KEYS, privateKeys: KEYS.privateKeys.filter(({ name }) => name === party) });
}

/** Resolves with whether the replicas have ordered the entry. */
export async function forgeSwitch(system: System, to: number): Promise<boolean> {
  const host = clientHost(system);
  const forger = cryptographyFor(FORGER);
  const signature = forger.sign(switchDigest(forger, SETTINGS, { to }));
  // The one valid signature is repeated, and also given under the names of the other replicas.
  const signatures = [...REPLICAS, FORGER, FORGER].map((replica) => [replica, signature]);
  const replicas = await findMembers<never>(host, { protocol: 'pbft', group: GROUP });
  const connection = new Connection(host, replicas, { ...SETTINGS, client: CLIENT }, cryptographyFor(CLIENT), {
    // After a member change, the forger's keys are outdated, and its request has no effect.
    cryptographyFor: () => cryptographyFor(CLIENT),
    onMoved() {},
    onRejected() {},
    onWithdrawn() {},
  });
  const isOrdered = await new Promise<boolean>((resolve) => {
    connection.request('submit', encodeSwitch({ to, signatures }), ({ kind }) => resolve(kind === 'result'));
    host.after(WAIT_MILLISECONDS, () => resolve(false));
  });
  connection.close(true);
  return isOrdered;
}
