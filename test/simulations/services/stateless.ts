/** A service without durable state, whose core has a machine and learns of members that have stopped. */
import { memberName, type System } from '@troupe/actors';
import type { AnyShape, Core } from '@troupe/protocol';
import { defineService, type Service } from '@troupe/service-kit';
import { attempt } from '../episodes.ts';
import { codeOf, type Run } from '../model/run.ts';
import { SETTLE } from './handles.ts';
import { MEMBERS, NODES } from './ledger-group.ts';

const recorder: Core<AnyShape> = {
  name: 'recorder',
  init: () => ({}),
  step(_state, event, out) {
    if (event.kind === 'request') out.apply(event.request, event.id ?? undefined);
    if (event.kind === 'applied') out.reply(event.token, event.result);
  },
};

export const Recorder: Service<AnyShape> = defineService(import.meta, 'Recorder', recorder as never, {
  machine: { create: () => [], apply: (list: unknown[], command: unknown) => list.push(command) && [...list] } as never,
  memberEnded: (member) => member,
});

export async function statelessEpisode(run: Run, system: System): Promise<void> {
  const settings = run.deal('invalid settings', [{ machine: {} }, { version: '' }, { raiseCounters() {} }]);
  run.expect(
    'invalid settings',
    attempt(() => defineService(import.meta, 'Recorder', recorder as never, settings as never)),
    'TROUPE_OPTION_INVALID',
  );
  const name = `recorder-${run.nextId()}`;
  await using handle = await Recorder.start(system, {
    name,
    nodes: NODES,
    storage: { directory: `/${name}`, join: run.oneIn(2, 'join') },
  });
  const lists = new Map(MEMBERS.map((member) => [member, [] as unknown[]]));
  for (let round = 0; round < 6; round++) {
    const [member, list] = run.pick('member', [...lists]);
    await run.world.sleep(SETTLE);
    list.push(round);
    const commands: unknown[] = await handle.request(round, { member });
    run.expect('the commands of a machine', commands.filter(Number.isInteger), list);
    run.expect(
      'the stopped members that it does not know of',
      MEMBERS.filter((each) => !lists.has(each) && !commands.includes(each)),
      [],
    );
    if (lists.size === 1 || !run.oneIn(3, 'member stops')) continue;
    await system.stop((await system.whereis(memberName(name, member as never))) as never);
    lists.delete(member);
    await using attached = await Recorder.attach(system, { name });
    run.expect(
      'a backup without a member',
      await attached.backup(`/${name}.backup`).catch(codeOf),
      'TROUPE_SERVICE_UNAVAILABLE',
    );
  }
}
