/** The life cycle of a service from `defineService`. */
import { episodeSimulation } from '../episodes.ts';
import { backupsEpisode } from './ledger-backups.ts';
import { operationsEpisode, restoredSystemEpisode } from './ledger-operations.ts';
import { statelessEpisode } from './stateless.ts';

export default episodeSimulation('model:defined-service', {
  operations: [2, operationsEpisode],
  backups: [1, backupsEpisode],
  stateless: [2, statelessEpisode],
  'restored system': [1, restoredSystemEpisode],
});
