/**
 * Compares one table of handlers on four protocols:
 *
 *     npx troupe bench examples/protocols/bench.ts --concurrency 1,64 --html report.html
 */
import { benchmark, LOG } from 'troupe/workloads';
import { BroadcastLog, PaxosLog, PbftLog, RaftLog } from './log.ts';

export const raft = benchmark(RaftLog, LOG);
export const paxos = benchmark(PaxosLog, LOG);
export const pbft = benchmark(PbftLog, LOG);
export const broadcast = benchmark(BroadcastLog, LOG);
