/** etcd's own Lock service. Each client keeps one lease, so a cycle takes two calls and two writes. */
import type { Bench } from '../harness/outcome.ts';
import { startCluster } from '../peers/etcd/cluster.ts';
import { connectRpc } from '../peers/etcd/rpc.ts';
import { cycleBench, LOCK_CLIENTS } from '../workloads/lock.ts';
import type { Prepare } from './subject.ts';

export const lock: Readonly<Record<string, Prepare>> = { 'durable-cycle-64': cycles };

/** Protobuf tags. The name of a lock and the key of an unlock are both bytes in field 1. */
const [BYTES_1, INTEGER_1, INTEGER_2] = [0x0a, 0x08, 0x10];
/** 16,383 seconds as a varint, so that no lease needs a keep-alive. */
const LEASE_TTL = [0xff, 0x7f];

async function cycles(): Promise<Bench> {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const rpc = await connectRpc(leader.port);
  for (let lease = 1; lease <= LOCK_CLIENTS; lease++)
    await rpc.call('/etcdserverpb.Lease/LeaseGrant', Buffer.from([INTEGER_1, ...LEASE_TTL, INTEGER_2, lease]));
  const bytes = (text: string): number[] => [BYTES_1, text.length, ...Buffer.from(text)];
  const { run } = cycleBench(LOCK_CLIENTS, async (key, client) => {
    const owned = `${key}/${(client + 1).toString(16)}`;
    const reply = await rpc.call('/v3lockpb.Lock/Lock', Buffer.from([...bytes(key), INTEGER_2, client + 1]));
    await rpc.call('/v3lockpb.Lock/Unlock', Buffer.from(bytes(owned)));
    return reply.includes(owned);
  });
  return {
    async run(count) {
      const before = await cluster.revision(leader);
      const outcome = await run(count);
      return { ...outcome, handled: Math.min(outcome.handled, ((await cluster.revision(leader)) - before) / 2) };
    },
    close() {
      rpc.close();
      return cluster.close();
    },
  };
}
