/** The transport-independent part of the Raft client, for simulations. Applications use `troupe/raft`. */
export { type Outcome, RaftGroup, type RaftProposer, type RaftReader } from './raft-group.ts';
