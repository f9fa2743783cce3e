/** Injected bugs, which the simulator must find. */

import { type MutationBug, mutationBug } from '../../mutations.ts';

export const bugs: readonly MutationBug[] = [
  mutationBug('queue-1', 'a repeated deduplication id is stored again', {
    'queue/src/entity/admission.ts': ['earlier[2] > this.now - ageOf(appended, this.ctx)', 'false'],
  }),
  mutationBug('queue-2', 'the next message of a key starts while the first waits for its retry', {
    'queue/src/lanes/lane.ts': [
      'this.retry(entry, entry.attempts, delay)',
      'this.retry(entry, entry.attempts, delay), await this.unblock(entry)',
    ],
  }),
  mutationBug('queue-3', 'a graceful stop uses an attempt', {
    'queue/src/lanes/lane.ts': [
      'return;\n    this.schedule(\u00abentry\u00bb)',
      '{ ...entry, attempts: entry.attempts + 1 }',
    ],
  }),
  mutationBug('queue-4', 'a consumer forgets an outcome that was not confirmed', {
    'queue/src/client/consumer.ts': ['if (\u00abreply !== undefined\u00bb) {', 'true'],
  }),
  mutationBug('queue-5', 'a full queue accepts one more message', {
    'queue/src/entity/admission.ts': ['depthOf(lane) >= maxDepth', 'depthOf(lane) > maxDepth'],
  }),
  mutationBug('queue-6', 'the rate limit applies to each exchange alone', {
    'queue/src/lanes/dispatch.ts': ['rateLimit !== undefined && until > now', 'false'],
  }),
  mutationBug('queue-7', "a requeued dead letter ignores its ordering key's chain", {
    'queue/src/lanes/lane.ts': ['deferrals: 0, dueAt: this.now }, \u00abchain\u00bb)', 'undefined'],
  }),
  mutationBug('queue-8', 'a paused queue gives messages to a consumer that asks', {
    'queue/src/lanes/dispatch.ts': ['isOpen = \u00ab!lane.state.isPaused\u00bb', 'true'],
  }),
];
