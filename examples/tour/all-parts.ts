/** The parts of the tour, in order. */
import { dht } from './dht.ts';
import { messages } from './messages.ts';
import type { Part } from './part.ts';
import { pbft } from './pbft.ts';
import { raft } from './raft.ts';
import { snapshots } from './snapshots.ts';
import { supervision } from './supervision.ts';

export const PARTS: readonly Part[] = [messages, supervision, raft, pbft, snapshots, dht];
