/** The client that Raft and Paxos share, with simulated replicas. */
import { episodeSimulation } from '../episodes.ts';
import { DispatchEpisode } from './dispatch.ts';
import { blockEpisode, definitionEpisode } from './encodings.ts';
import { SessionEpisode } from './sessions.ts';
import { StoreEpisode } from './store-client.ts';

export default episodeSimulation('model:replica-client', {
  dispatch: [9, (run) => new DispatchEpisode(run).play()],
  sessions: [6, (run) => new SessionEpisode(run).play()],
  blocks: [5, blockEpisode],
  definitions: [1, definitionEpisode],
  'key-value store': [2, (run) => new StoreEpisode(run).play()],
});
