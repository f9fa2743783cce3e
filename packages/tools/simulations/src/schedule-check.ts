/** Recognizes schedules that were recorded before the Raft simulation ran the shipped client. */
import { TroupeError } from '@troupe/protocol';
import type { Schedule } from '@troupe/sim';

/** Both the former and the current workload draw this choice during set-up. */
const CLIENTS = 'clients';
/** Every client of the current workload draws this choice during set-up. */
const CURRENT = 'timeout of writes';

/**
 * Rejects a Raft schedule of version 0.1.0. Its choices belong to a different client, so a replay would run something else and
 * could wrongly report that no property is broken.
 *
 * @throws TROUPE_SIM_SCHEDULE
 */
export function mustBeReplayable({ simulation, bug, spans }: Schedule): void {
  const labels = new Set(spans[0]?.choices.map(({ label }) => label));
  if (simulation !== 'raft' || !labels.has(CLIENTS) || labels.has(CURRENT)) return;
  throw new TroupeError(
    'TROUPE_SIM_SCHEDULE',
    `Cannot replay this schedule: it was recorded with Troupe 0.1.0, whose Raft simulation used a different client. Replay it with that version, or record a new one with: npx troupe sim raft${bug === undefined ? '' : ` --bug ${bug}`} --schedule FILE`,
  );
}
