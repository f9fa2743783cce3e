/** What the handles of all services share: owners, callers, limits and retries. */
import { episodeSimulation } from '../episodes.ts';
import { limitsEpisode } from './call-limits.ts';
import { callersEpisode } from './callers.ts';
import { groupEpisode, HandlesEpisode } from './handles.ts';
import { hostEpisode } from './hosts.ts';
import { requestsEpisode } from './requests.ts';

export default episodeSimulation('model:handles', {
  requests: [8, requestsEpisode],
  limits: [12, limitsEpisode],
  callers: [3, callersEpisode],
  handles: [4, (run, system) => new HandlesEpisode(run, system).play()],
  groups: [2, groupEpisode],
  hosts: [2, hostEpisode],
});
