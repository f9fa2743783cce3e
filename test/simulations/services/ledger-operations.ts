/** Uses and operates a service from `defineService`: subscriptions, crashes, wrong starts, and lost or outdated stores. */
import type { System } from '@troupe/actors';
import * as raft from '@troupe/raft/service';
import { clientHost } from '@troupe/service-kit';
import { createSystem } from '@troupe/threads';
import { takeLogs } from '../episodes.ts';
import { RaftMap } from '../model/groups/key-value.ts';
import { codeOf, type Run } from '../model/run.ts';
import { HandleOwner, SETTLE } from './handles.ts';
import { GRANT_TICKS, Ledger, OtherLedger, OUTDATED } from './ledger.ts';
import { LedgerGroup, MEMBERS } from './ledger-group.ts';

const RESTART_TICKS = 3_000;
const REBUILD_TICKS = 20_000;
const OPERATIONS = { subscribe, acquire, crash, startWrongly, loseStore, outdate };

export async function operationsEpisode(run: Run, system: System): Promise<void> {
  const [group, host] = [new LedgerGroup(run, system), clientHost(system)];
  const resources = (): number[] => [host['timers'].size, host['endListeners'].size];
  const [before, options] = [resources(), group.options()];
  const failures = await Promise.all([
    Ledger.attach(system, { name: group.name }).catch(codeOf),
    Ledger.start(system, { ...options, options: { crashStop: 1 } }).catch(codeOf),
    OtherLedger.start(system, group.options({ join: true })).catch(codeOf),
  ]);
  run.expect(
    'invalid starts',
    [...failures, await group.disk.exists(group.directory)],
    ['TROUPE_SERVICE_NOT_RUNNING', 'TROUPE_CORE_OPTIONS', 'TROUPE_OPTION_INVALID', false],
  );
  await group.start();
  run.expect(
    'whether health lists the group',
    (await system.health()).parts.some(({ name, type }) => name === group.name && type === 'group'),
    true,
  );
  for (const _ in OPERATIONS) {
    const [name, operation] = run.deal('ledger operation', Object.entries(OPERATIONS));
    run.note(name);
    await Promise.all(run.several(3, () => group.write()));
    await operation(group, run.pick('member', MEMBERS));
    await group.verify();
  }
  await group.handle.close();
  run.expect('the timers and listeners after the close', resources(), before);
}

/** A subscription follows restarted members, and leaves nothing behind. */
async function subscribe(group: LedgerGroup, member: string): Promise<void> {
  const { run, system, name } = group;
  const [handle, seen, controller] = [await Ledger.attach(system, { name }), [] as unknown[], new AbortController()];
  const actors = async (): Promise<number> => (await system.snapshot()).actors.length;
  const before = await actors();
  run.expect('an unknown member', await handle.request({}, { member: 'd' }).catch(codeOf), 'TROUPE_OPTION_INVALID');
  const cancelled = handle.subscribe(() => seen.push('cancelled'), { signal: controller.signal }).catch(codeOf);
  controller.abort();
  const subscription = await handle.subscribe((...indication) => seen.push(indication));
  if (run.deal('group restarts', [false, true])) {
    await group.handle.close();
    await group.start();
  }
  await run.world.sleep(SETTLE);
  await group.write(member);
  await group.verify(handle);
  const expected = [[group.of(member).numbers.at(-1), member]];
  await Promise.all([group.write(), run.pick('closed', [handle, subscription]).close()]);
  await run.world.sleep(SETTLE);
  run.expect('a subscription', [await cancelled, seen, await actors()], ['TROUPE_SERVICE_CANCELLED', expected, before]);
  await handle.close();
}

/** The core learns of a grant that came too late. A member that has left still answers earlier requests. */
async function acquire(group: LedgerGroup, member: string): Promise<void> {
  const { run, handle } = group;
  for (let round = 0; round < 4; round++) {
    const [isLate, isOvertaken] = run.deal('grant', [
      [false, false],
      [false, true],
      [true, false],
      [true, true],
    ]);
    const acquiring = handle.request({ kind: 'acquire' }, { member, timeout: isLate ? 20 : 1_000 }).catch(codeOf);
    await run.world.sleep(GRANT_TICKS / 2);
    if (isOvertaken) {
      run.expect(
        'a relay',
        await handle.request({ kind: 'relay' }, { member }).catch(codeOf),
        group.hasLeft(member) ? 'TROUPE_SERVICE_MEMBER_LEFT' : 'relayed',
      );
    }
    await run.world.sleep(SETTLE);
    run.expect(
      'a grant',
      await acquiring,
      isLate ? 'TROUPE_SERVICE_OUTCOME_UNKNOWN' : isOvertaken ? 'overtaken' : 'granted',
    );
    run.expect('a note', await handle.request({ kind: 'note' }, { member }), 'noted');
    group.of(member).notes.push('grant', ...(isLate && !isOvertaken ? ['unheard granted'] : []), 'note');
  }
}

async function crash(group: LedgerGroup, member: string): Promise<void> {
  const { run } = group;
  const join = run.deal('may join', [false, true]);
  await group.handle.close();
  await group.start({ join });
  const request = { kind: join ? 'crash' : 'outdate', isTyped: run.oneIn(2, 'typed') };
  const { code, message } = await group.handle.request(request, { member }).catch((error) => error);
  run.expect(
    'a request that crashes its member',
    [code, /broken|older copy/.test(message)],
    ['TROUPE_SERVICE_OUTCOME_UNKNOWN', true],
  );
  await run.world.sleep(RESTART_TICKS);
  takeLogs(run, /broken|older copy/);
}

/** A store opens only for its own definition and members, also without the record of its group, as in release 0.2. */
async function startWrongly(group: LedgerGroup): Promise<void> {
  const { run, system, name, disk, directory } = group;
  run.expect('another definition', await OtherLedger.attach(system, { name }).catch(codeOf), 'TROUPE_OPTION_INVALID');
  await group.handle.close();
  const copy = disk.copy(directory);
  for (let round = 0; round < 2; round++) {
    const change = run.deal('identity', [
      { format: 2 },
      { service: 'Other' },
      { version: '2' },
      { members: ['a'] },
      undefined,
    ]);
    const volume = await disk.openVolume({ path: `${directory}/a`, owner: `${name}/a` });
    const identity = { format: 1, service: 'Ledger', version: '1', members: MEMBERS, ...change };
    if (change) volume.open('service').write({ values: { identity: Buffer.from(JSON.stringify(identity)) } });
    else volume.drop('service');
    await volume.sync().then(() => volume.close());
    const code = await Ledger.start(system, group.options()).then(() => 'started', codeOf);
    run.expect(
      'a foreign store',
      code,
      change && 'members' in change ? 'TROUPE_GROUP_MISMATCH' : 'TROUPE_SERVICE_FOREIGN_STORE',
    );
    disk.replace(copy);
  }
  takeLogs(run, /cannot start/);
  await group.start();
}

function onRebuilt(group: LedgerGroup, member: string, sources: readonly string[]): void {
  const logs = sources.map((each) => group.of(each).numbers).filter(({ length }) => length > 0);
  group.onRestart(member, [...logs.flat().filter((number) => number !== OUTDATED), logs.length]);
  group.run.expect('the rebuilt stores', takeLogs(group.run, /rebuilt the store/), 1);
}

async function loseStore(group: LedgerGroup, member: string): Promise<void> {
  const { run, disk } = group;
  const path = `${group.directory}/${member}`;
  const copy = run.deal('older copy', [false, true]) && disk.copy(path);
  await group.write(member);
  await group.handle.close();
  await group.start().then(() => group.handle.close());
  if (copy) disk.replace(copy);
  else await disk.remove(path);
  if (run.oneIn(2, 'forgets to join')) {
    group.run.expect(
      'a lost store',
      await group.start().catch(codeOf),
      copy ? 'TROUPE_GROUP_STORE_OUTDATED' : 'TROUPE_SERVICE_STORE_MISSING',
    );
    takeLogs(group.run, /cannot start/);
  }
  await group.start({ join: true });
  onRebuilt(
    group,
    member,
    MEMBERS.filter((each) => each !== member),
  );
}

/** A member whose core reports an older copy stops, and is rebuilt from all logs, including the writes in flight. */
async function outdate(group: LedgerGroup, member: string): Promise<void> {
  const { run } = group;
  const isAtStart = run.deal('outdated at the start', [false, true]);
  if (isAtStart) await group.write(member, 0, OUTDATED);
  await group.handle.close();
  await group.start({ join: true });
  if (!isAtStart) {
    const other = run.pick(
      'other',
      MEMBERS.filter((each) => each !== member),
    );
    const pause = (): Promise<unknown> => group.ask(other, { kind: 'copy', step: 'pause', id: 'killed backup' });
    await pause();
    const writes = [group.write(other)];
    for (const kind of ['acquire', 'outdate', 'note']) group.handle.request({ kind }, { member }).catch(codeOf);
    await run.world.sleep(SETTLE);
    writes.push(group.write(other));
    await group.verify();
    if (run.oneIn(2, 'writes stall')) {
      for (let seconds = 0; seconds < 35; seconds++) await pause().then(() => run.world.sleep(1_000));
      run.expect('the rebuilds that time out', takeLogs(run, /cannot rebuild.*UNAVAILABLE/), 1);
    }
    await Promise.all([...writes, run.world.sleep(REBUILD_TICKS)]);
  }
  onRebuilt(group, member, MEMBERS);
}

/** In a restored system, members in memory continue from the snapshot, and members on disk load their newer stores. */
export async function restoredSystemEpisode(run: Run): Promise<void> {
  const system = await createSystem({ nodes: 'inline' });
  const groups = run.several(3, () => [new LedgerGroup(run, system), run.deal('storage', ['memory', {}])] as const);
  for (const [group, storage] of groups) await group.start(storage).then(() => group.write());
  const startRaft = (owner: System) => raft.start(owner, { machine: RaftMap, nodes: { a: 'main' }, storage: 'memory' });
  await (await startRaft(system)).propose({ kind: 'put', key: 'key', value: 0 });
  await clientHost(system).spawn(HandleOwner, null, { name: 'listener' });
  const restore = await system.snapshot({ whenIdle: true });
  for (const [group, storage] of groups) if (storage !== 'memory') await group.write();
  await system[Symbol.asyncDispose]();
  await using restored = await createSystem({ nodes: 'inline', restore });
  const former: unknown = await restored.whereis('listener');
  const listener = await clientHost(restored).spawn(HandleOwner, null, { name: 'listener' });
  run.expect('whether an actor that is not a member is replaced', former !== undefined && listener !== former, true);
  const adopted = await startRaft(restored);
  run.expect('a restored store', await adopted.propose({ kind: 'delete', key: 'key' }), {
    kind: 'deleted',
    revision: 2,
  });
  await adopted.close();
  for (const [group, storage] of groups) {
    const options = group.options(storage);
    group.system = restored;
    {
      await using _attached = await Ledger.attach(restored, { name: group.name });
      run.expect(
        'whether an attached service is listed',
        (await restored.services()).some(({ name }) => name === group.name),
        true,
      );
    }
    const starts = [
      () => OtherLedger.start(restored, options),
      () => Ledger.start(restored, { ...options, options: {} }),
    ];
    if (storage === 'memory')
      run.expect('a different start', await run.deal('start', starts)().catch(codeOf), 'TROUPE_NAME_TAKEN');
    await group.start(storage);
    run.expect('a second start', await Ledger.start(restored, options).catch(codeOf), 'TROUPE_NAME_TAKEN');
    if (storage === 'memory')
      run.expect('a backup of memory', await group.handle.backup('/none').catch(codeOf), 'TROUPE_SERVICE_UNSUPPORTED');
    await group.verify();
  }
}
