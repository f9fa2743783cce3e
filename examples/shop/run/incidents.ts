/** The incidents of a run: killed nodes and a configuration change, each at a fixed share of the orders. */
import type { System } from 'troupe';
import { PAYMENT_LIMIT } from '../services/config.ts';
import { NODES, type Shop, USUAL_PAYMENT_LIMIT } from '../shop.ts';
import type { Progress } from './progress.ts';

/** Returns the nodes that it killed. */
export async function causeIncidents(system: System, shop: Shop, progress: Progress): Promise<string[]> {
  const killed: string[] = [];
  const kill = async (node: string, role: string): Promise<void> => {
    progress.note(`killing ${node}, ${role}`);
    killed.push(node);
    await system.kill(node);
    await system.whenUp(node);
  };
  const limitPayments = async (cents: number): Promise<void> => {
    progress.note(`setting ${PAYMENT_LIMIT} to ${cents}`);
    await shop.config.put(PAYMENT_LIMIT, cents, { timeout: 60_000 });
  };

  await progress.reached(0.2);
  await kill((await shop.sagas.metrics({ timeout: 60_000 })).node, 'which runs the orchestrator');
  await progress.reached(0.4);
  await limitPayments(2_000);
  await progress.reached(0.45);
  await limitPayments(USUAL_PAYMENT_LIMIT);
  await progress.reached(0.7);
  await kill(
    NODES.find((node) => !killed.includes(node)) as string,
    'which has entities and a replica of every Raft group',
  );
  return killed;
}
