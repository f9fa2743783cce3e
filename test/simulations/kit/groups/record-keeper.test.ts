import { nodeId } from '@troupe/protocol';
import { clientHost } from '@troupe/service-kit';
import { createSystem } from '@troupe/threads';
import { expect, it } from 'vitest';
import { RecordKeeper } from '../../../../packages/building-blocks/service-kit/src/groups/record-keeper.ts';
import { CODES } from '../site.ts';

it('a group through which many members have passed remembers only the latest decisions', async () => {
  await using system = await createSystem({ nodes: 'inline' });
  const keeper = new RecordKeeper(clientHost(system), {
    protocol: 'test',
    group: 'g',
    placement: { members: [nodeId('a')], isClustered: false },
    locate: () => null,
    errors: CODES,
  });
  const members = Array.from({ length: 2_000 }, (_, index) => nodeId(`m${index}`));
  for (const member of members) await keeper.setIntent(member, 'removed');
  const remembered = members.filter((member) => keeper.intentOf(member) === 'removed');
  await keeper.close();
  expect(remembered.length).toBeLessThan(members.length);
  expect(remembered).toEqual(members.slice(-Math.max(100, remembered.length)));
});
