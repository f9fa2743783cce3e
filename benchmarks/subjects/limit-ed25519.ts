/** The rate that Ed25519 allows if every replica verifies one signature per command and does nothing else. */
import { generateKeyPairSync, randomBytes, sign, verify } from 'node:crypto';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';
import { type Bench, timed } from '../harness/outcome.ts';
import { PBFT_LOADS, type PbftLoad } from '../workloads/pbft.ts';
import type { Subject } from './subject.ts';

/** One handle signs the commands of a turn together, so the limit applies only with one command per handle. */
const loads = PBFT_LOADS.filter(({ authentication, handles }) => authentication === 'signed' && handles > 1);

export const subjects: readonly Subject[] = [
  {
    name: 'limit:ed25519',
    kind: 'limit',
    note: 'one Ed25519 verification per command and replica, spread over all CPU cores, and nothing else; its latency is derived from its rate. Troupe verifies each signature at the primary only, so it can exceed this limit',
    suites: { pbft: Object.fromEntries(loads.map((load) => [load.name, () => verifications(load)])) },
  },
];

function verifications({ name, replicas, inFlight }: PbftLoad): Bench {
  const workers = Array.from({ length: availableParallelism() }, () => new Worker(new URL(import.meta.url)));
  return {
    close: async () => void (await Promise.all(workers.map((worker) => worker.terminate()))),
    async run(count) {
      let verified = 0;
      const share = async (worker: Worker, index: number): Promise<void> => {
        worker.postMessage(Math.floor((count * replicas + index) / workers.length));
        const [done] = (await once(worker, 'message')) as [number];
        verified += done;
      };
      const outcome = await timed(
        count,
        () => Promise.all(workers.map(share)),
        () => verified / replicas,
      );
      // Little's law: latency = commands in flight / throughput.
      const latency = (inFlight * outcome.milliseconds * 1_000) / count;
      return { ...outcome, figures: { [`${name}-p50`]: latency, [`${name}-p99`]: latency } };
    },
  };
}

if (!isMainThread) {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const digest = randomBytes(32);
  const signature = sign(null, digest, privateKey);
  parentPort?.on('message', (count: number) => {
    let valid = 0;
    for (let each = 0; each < count; each++) if (verify(null, digest, publicKey, signature)) valid++;
    parentPort?.postMessage(valid);
  });
}
