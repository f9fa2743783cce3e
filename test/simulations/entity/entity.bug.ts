/** Injected bugs, which the simulator must find. */

import { type MutationBug, mutationBug } from '../../mutations.ts';

export const bugs: readonly MutationBug[] = [
  mutationBug('cluster-1', 'a save of a former activation is not fenced off', {
    'entity/src/store/embedded-store.ts': ['change.epoch === batch.epochs[change.shard]', 'true'],
    'entity/src/store/entity-tables.ts': ['change.epoch === this.data.epochs[change.shard]', 'true'],
  }),
  mutationBug('cluster-8', 'a save that failed is assumed to have committed', {
    'entity/src/sharding/saver.ts': ['this.lose([activation.shard, activation.epoch], error)', 'undefined'],
  }),
  mutationBug('cluster-9', 'the new owner of a shard does not look for its reminders', {
    'entity/src/sharding/coordinator.ts': ['this.reminders.expect(0)', 'this.reminders.expect(Infinity)'],
  }),
  mutationBug('cluster-11', 'escaping maps two keys to one record', {
    'entity/src/store/embedded-rows.ts': ['type + key', "(type + key).replace(':', '_')"],
  }),
  mutationBug('entity-1', 'replies and tells leave before the save has committed', {
    'entity/src/sharding/saver.ts': ['if (\u00ab!needsStore\u00bb) this.release', 'true'],
  }),
  mutationBug('entity-2', 'a message that is sent again is applied again', {
    'entity/src/delivery/marks.ts': ['compare(sequence, accepted) <= 0', 'false'],
  }),
  mutationBug('entity-3', 'a system reads from memory after another has taken the store', {
    'entity/src/sharding/saver.ts': ['!this.isExclusive', 'false'],
  }),
  mutationBug('entity-4', 'an erase leaves the collection behind', {
    'entity/src/store/entity-store.ts': ['change.record === undefined || change.clearItems === true', 'false'],
  }),
  mutationBug('entity-5', 'a tell belongs to the handler that the async context names', {
    'entity/src/delivery/named-tell.ts': [
      '{ gate, target, ambient, isSent: false }',
      '{ gate: ownerGate(ambient) ?? gate, target, ambient, isSent: false }',
      "import { ownerGate } from './output-gate.ts';",
    ],
  }),
  mutationBug('entity-6', 'a save does not check the record that it replaces', {
    'entity/src/activation/contents.ts': ['this.expected = endOf(record)', 'undefined'],
  }),
];
