/**
 * Runs in place of one party, with that party's key, and misbehaves as its second argument specifies. It writes frames by
 * hand, so it imports internals that an application never needs.
 */
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Address, encodeFrames, Kind, parseAddress, rosterId, transportOf } from '@troupe/pbft/internal';
import { byzantine } from '@troupe/pbft/testing';
import { createSystem } from 'troupe';
import * as pbft from 'troupe/pbft';
import { owned } from './accounts.ts';

export const Ledger = pbft.definePbft(import.meta, 'Ledger', owned, {
  core: (cryptographyOf) => byzantine(cryptographyOf, () => ['equivocate']),
});

const [self, fault] = process.argv.slice(2) as [string, Fault];
const [roster, key] = [await pbft.readRoster('roster.json'), await pbft.readKey(`${self}.private.json`)];
const own = roster.replicas.find(({ name }) => name === self) as pbft.RosterEntry;
const others = roster.replicas.filter((each) => each !== own);
const transport = transportOf(key);

const frame = (kind: number, body = ''): Buffer => encodeFrames([{ kind, id: 0, body: Buffer.from(body) }]);
const hello = (name: string): Buffer =>
  frame(Kind.Hello, JSON.stringify({ version: 1, group: `Ledger@${rosterId(roster)}`, name, role: 'replica' }));

/** Each resolves once the fault has begun, with the answers of the other parties if there are any. */
const FAULTS = {
  async equivocates() {
    const system = await createSystem({ logLevel: 'error' });
    await pbft.start(system, { machine: Ledger, roster, key, storage: { directory: 'data' } });
  },
  async 'stops reading'() {
    const server = createServer((plain) => {
      const socket = transport.accept(plain).on('error', () => {});
      socket.once('data', () => {
        socket.pause().write(frame(Kind.Welcome));
        // Pings keep the others from closing the connection.
        setInterval(() => socket.write(frame(Kind.Ping)), 1_000);
        server.emit('welcomed');
      });
    }).listen(parseAddress(own.address));
    for (const _ of others) await once(server, 'welcomed');
  },
  "claims another's name": () => keepSending((at) => [hello(others.at(at - 1)?.name as string)]),
  'sends malformed frames': () =>
    keepSending(() => [hello(self), ...Array(200).fill(frame(Kind.Message, 'nonsense')), Buffer.alloc(100, 0xff)]),
};
export type Fault = keyof typeof FAULTS;

/** Sends bytes to each other party, and again whenever they have closed the connections. */
async function keepSending(bytesFor: (party: number) => Buffer[]): Promise<string[]> {
  const answers = others.map(async ({ address }, at) => {
    let answer = '';
    const socket: Socket = transport.connect(parseAddress(address) as Address, () =>
      socket.write(Buffer.concat(bytesFor(at))),
    );
    socket.on('data', (bytes) => (answer += bytes)).on('error', () => {});
    await new Promise((resolve) => socket.once('close', resolve));
    return answer;
  });
  return await Promise.all(answers).finally(() => void sleep(200).then(() => keepSending(bytesFor)));
}

process.once('disconnect', () => process.exit());
void FAULTS[fault]().then((answers) => process.send?.(answers ?? []));
