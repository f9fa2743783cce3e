import type { Reasons } from './compare.ts';

const OLD_PROCESS = 'It imitates a running process of 0.2 or 0.3, which can no longer join a cluster.';
const OWN_USER = 'The call failed after a change of user. It now succeeds as the user who made it.';

const each = (names: readonly string[], reason: string): Reasons[string] =>
  Object.fromEntries(names.map((name) => [name, reason]));

/** The tests of the previous release that fail on this checkout. Each reason says why no correct program breaks. */
export const REASONS: Reasons = {
  'packages/pbft/src/sim/pbft.test.ts': each(
    ['pbft-15 with seed 0', 'pbft-17 with seed 1'].map(
      (bug) => `the PBFT simulation > finds ${bug}, which passes without the bug`,
    ),
    'A primary now forms other batches, so this seed gives another run. The simulation still finds the injected bug.',
  ),
  'test/actors/simulated.long.test.ts': {
    'a node that exits > loses the messages sent by the handler that crashed it, unbegun, on threads':
      'It fails on its own release too. It waits for the loss of a message that the thread has already delivered.',
  },
  'test/compose/services.test.ts': {
    ...each(
      ['Raft', 'Paxos', 'Pbft', 'Broadcast'].map((engine) => `one table runs On${engine}`),
      'It expects a Date to be rejected. A table now takes the same values as an actor.',
    ),
    'a value that cannot be stored fails the first call that puts it in the state':
      'The program is incorrect. The log and health now report the value, because the failed call had taken effect.',
  },
  'test/durable/intake-faults.long.test.ts': {
    'jobs and runs on PostgreSQL (needs postgres) > lets a worker thread wait for a run that is still staged':
      "Its trigger forbids deletes from Troupe's staging table. A run now deletes its row in the save that begins it.",
  },
  'test/durable/intake.long.test.ts': {
    'a cluster without hosts (needs postgres) > keeps an ordered job behind one that was staged beside release 0.3':
      OLD_PROCESS,
  },
  'test/entity/attachments.test.ts': {
    'a request id > is kept for ten minutes, however many follow it, and then deleted':
      'Request ids outlive downtime, so a late retry no longer applies twice.',
  },
  'test/entity/broken-host.test.ts': {
    'gives up the shards that it was claiming again when its store hung':
      'It provokes a claim that is no longer needed. Its calls then reach the hung store, and have an unknown outcome.',
  },
  'test/replication/behaviour.test.ts': {
    'pbft > starts another machine version only with acceptMachine':
      'It expects new code to change an acknowledged result. A clean stop now leaves nothing to replay.',
  },
  'test/web/calls.test.ts': each(
    [
      { name: 'TokenExpiredError' },
      { name: 'JsonWebTokenError', message: 'invalid signature' },
      { code: 'ERR_JWT_EXPIRED' },
    ].map((error) => `renews the token if authenticate throws ${JSON.stringify(error)}: true`),
    'It counts the calls of the headers function, which now also runs before a renewal. The token is still renewed.',
  ),
  'test/web/identity.test.ts': {
    'does not send a call that has had to wait as the user who has signed in since': OWN_USER,
  },
  'test/web/sessions.test.ts': { 'never retries a call as another user, with authorization': OWN_USER },
  'test/web/simulation.long.test.ts': {
    'finds the bug no-user within 100 seeds':
      "A retry now keeps its own user's headers, so these seeds give no wrong result even with the injected bug.",
  },
  'test/workflow/step-errors.test.ts': {
    'does not repeat a suspect that outlasts a failed save, and ends while its next attempt waits':
      'Failed saves no longer count as crashes, so the next attempt has no backoff to wait for. Steps run at least once.',
  },
  'test/queue/upgrade.test.ts': {
    'enqueues, but rejects the new calls while the cluster has a process of 0.2': OLD_PROCESS,
  },
  'test/workflow/cluster.test.ts': { 'holds back new features while the cluster has a process of 0.2': OLD_PROCESS },
  'test/workflow/upgrade.test.ts': {
    'begins runs that release 0.3 can replay while the cluster has a process of it': OLD_PROCESS,
  },
};
