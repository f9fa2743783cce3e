/** The model of the checks that protect the last replica of a partition. */

import { createRing, placementOf, type Ring } from '@troupe/dht';
import { type NodeId, nodeId } from '@troupe/protocol';
import {
  departureOf,
  mustHaveReplicas,
  reportLostKeys,
} from '../../../packages/protocols/dht/src/service/member-list.ts';
import { outcomeOf, type Trial } from './trial.ts';

const IDS = [...'abcd'].map(nodeId);

const ringOf = (ids: readonly string[]): Ring => createRing({ store: 'store', n: 2, partitions: 4, points: 2 }, ids);

/** Returns at least one id. */
function someIds(trial: Trial): NodeId[] {
  const certain = trial.pick(IDS);
  return IDS.filter((id) => id === certain || trial.oneIn(2));
}

/** A start or a removal is rejected if it would lose another partition, and each loss is logged once. */
export function lastReplicas(trial: Trial): void {
  const settled = ringOf(IDS);
  const placement = placementOf(settled);
  const emptied = (gone: readonly NodeId[]) =>
    placement.filter(({ owners }) => owners.every((id) => gone.includes(id)));
  const serving = [{ role: 'active' }, { role: 'leaving' }];
  const statuses = [...serving, { role: 'joining' }, { role: 'active', isOutdated: true }, new Error('No answer.')];
  for (let round = 0; round < 20; round++) {
    const [lost, missing, acceptDataLoss, hasSettled] = [
      someIds(trial).slice(1),
      someIds(trial),
      trial.oneIn(4),
      trial.oneIn(3),
    ];
    const [ring, gone] = [{ ...settled, lost, next: settled.members }, [...lost, ...missing]];
    const further = emptied(gone).length - emptied(lost).length;
    const started = outcomeOf(() => mustHaveReplicas({ acceptDataLoss } as never, ring, missing, '/data'));
    trial.expect('a start', started, further > 0 && !acceptDataLoss ? 'TROUPE_STORAGE_MISSING' : undefined);
    const logged: number[] = [];
    const log = { error: ({ partitions }: { partitions: number[] }) => logged.push(partitions.length) };
    reportLostKeys(log as never, ring, { ...ring, lost: gone, transitions: Number(hasSettled) });
    trial.expect('the logged losses', logged, [hasSettled ? emptied(gone).length : further].filter(Boolean));

    const [members, id] = [new Map(IDS.map((each) => [each, trial.pick(statuses)])), trial.pick(IDS)];
    const down = IDS.filter((each) => !serving.includes(members.get(each) as never));
    const removal = emptied(down).some(({ owners }) => owners.includes(id)) ? 'TROUPE_DHT_UNAVAILABLE' : 'remove';
    trial.expect(
      'a departure',
      outcomeOf(() => departureOf({ ring: settled, members } as never, id)),
      down.includes(id) ? removal : 'leave',
    );
  }
}
