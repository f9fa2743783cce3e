/** The processes of a store join, leave, stay away and restart. */
import * as dht from '@troupe/dht/service';
import { kindOf, outcomeOf, partOf, QUORUM_TIMEOUT, RAFT_RETRY } from './operator.ts';
import { acrossProcesses, type ProcessOperator } from './process-operator.ts';

const REJOINS = /joins again without its former keys/;
const REMOVE_AFTER = 1_500;
/** A start waits two seconds for a quorum, and three for the members of running processes. */
const LONE_START_TICKS = 6_000;

export default acrossProcesses('model:dht-processes', {
  async 'processes replace voters'(op) {
    const { run } = op;
    for (const founders of [1, 3]) {
      await op.require({ founders, n: 3, removeAfter: Infinity });
      if (founders === 1)
        run.expect('the last leave', await op.call(({ store }) => outcomeOf(store.leave('a'))), 'TROUPE_DHT_INVALID');
      for (let round = 0; round < 2; round++) {
        const { voters } = op;
        const isFounder = op.founders.some(({ id }) => id === op.outsider);
        await op.add();
        op.expectLog(REJOINS, isFounder || round > 0);
        await op.verify();
        run.expect('the voters after a join', op.voters, voters);
        await leave(op, run.pick('voter', voters));
      }
    }
    op.isSpent = true;
  },

  async 'a process without a member attaches'(op) {
    const { run } = op;
    await op.require({}, op.ids.length < 5);
    const client = op.outsider;
    await run.world.start(client);
    await op.call(async ({ system }) => {
      await using handle = await dht.attach(system, op.keys.attachOptions);
      run.expect('the ring of a new client', handle.ring, op.ring);
      run.expect('the members that it does not reach', (await handle.check()).unreachable, []);
      await op.keys.operate(handle, system, op.keys.all);
      await op.keys.verify(handle);
      run.expect('another name', await kindOf(dht.attach(system, { name: 'other' })), 'not-running');
    }, client);
    await op.call(async ({ store }) => {
      run.expect('a join', await outcomeOf(store.join({ id: client, node: 'main' })), 'TROUPE_DHT_INVALID');
      run.expect('an addMember', await kindOf(store.addMember(client, { timeout: 100 })), 'outcome-unknown');
    });
    await run.world.stop(client);
    const id = run.pick('member', op.ids);
    const waiting = op.call(({ store }) => outcomeOf(store.addMember(client)), id);
    await op.operate();
    await op.close(id);
    run.expect('an addMember of a closed store', await waiting, 'TROUPE_DHT_NOT_RUNNING');
    op.away.add(id);
    await op.untilSuspected(run.pick('observer', op.processes), [id], 200);
    run.expect('an unknown node', await op.tryOpen(id, { node: 'nowhere' }), 'TROUPE_OPTION_INVALID');
    if (!op.settings.isOnDisk) op.loseData([id]);
    op.tolerate(RAFT_RETRY);
    await op.resume([id]);
  },

  async 'processes stay away'(op) {
    const { run } = op;
    await op.require({ founders: 3, n: 3, isOnDisk: true, removeAfter: REMOVE_AFTER });
    const id = run.pick('member', op.ids);
    // A member is removed only if `n` members remain, and fewer than `w` are missing.
    await stayAway(op, [id], false);
    const extra = [await op.add(), await op.add()];
    await op.verify();
    await stayAway(op, [id, run.pick('other', extra)], false);
    await stayAway(op, [id], true);
    op.isSpent = true;
  },

  async 'a process is removed while it is cut off'(op) {
    const { run } = op;
    await op.require({ n: 3, founders: 3, removeAfter: Infinity });
    const [id, ticks, began] = [run.pick('member', op.ids), 10_000, run.world.now];
    op.tolerate(RAFT_RETRY, /broker|NATS|view/);
    run.world.partition([id], ticks);
    op.away.add(id);
    await op.untilSuspected(id, op.processes);
    for (const observer of op.processes) await op.untilSuspected(observer, [id]);
    await op.call(({ store }) => store.removeMember(id));
    run.expect('the voters', await op.votersAt(op.processes[0] as string), op.processes);
    await op.operate();
    await run.world.sleep(Math.max(0, began + ticks - run.world.now));
    op.away.delete(id);
    op.renewed.add(id);
    await op.verify();
    op.expectLog(REJOINS, 1);
  },

  async 'processes in memory restart one by one'(op) {
    await op.require({ isOnDisk: false, founders: 3, n: 3, removeAfter: Infinity });
    for (const id of op.ids) {
      await op.halt([id]);
      op.renewed.add(id);
      await op.resume([id]);
      await op.untilReady(id);
    }
  },

  async 'all processes stop, and return one by one'(op) {
    const { run } = op;
    await op.require({ isOnDisk: true, founders: 3, removeAfter: Infinity });
    await op.halt(op.ids);
    for (const _ of op.ids) {
      const [id, began] = [run.pick('member', [...op.away]), run.world.now];
      const isLonger = op.away.size === 1;
      await op.resume([id], isLonger ? { processes: [...op.ids, 'z'] } : {});
      run.expect(`a start of ${run.world.now - began} ms is prompt`, run.world.now - began < LONE_START_TICKS, true);
      run.expect('the ring after a start', await op.call(({ store }) => store.ring, id), op.ring);
      op.expectLog(/'processes' lists .* start each new process/, isLonger);
      await op.untilSuspected(id, [...op.away], 200);
      await op.untilReady(id);
      if (isLonger) await op.close(id).then(() => op.open([id]));
    }
  },

  async 'a process catches up from a stalled disk'(op) {
    const { run } = op;
    await op.require({ isOnDisk: true, founders: 3, n: 3, conflicts: 'last-writer', removeAfter: Infinity });
    const [id, stalled] = run.pick('members', [
      ['a', 'b'],
      ['c', 'a'],
    ]);
    op.tolerate(RAFT_RETRY);
    await op.close(id);
    run.world.disk(stalled).slow(LONE_START_TICKS);
    await op.call(({ store }) => outcomeOf(store.delete('absent', { timeout: QUORUM_TIMEOUT })), stalled);
    run.world.disk(stalled).slow(0);
    await op.open([id]);
    const health = await op.call(({ system }) => system.health({ timeout: 200 }), id);
    run.expect('the health of a member that is catching up', partOf(health, 'dht')?.state, 'not-ready');
  },

  async 'the cluster has no view'(op) {
    const { world } = op.run;
    const stopAll = () => op.reset(1).then(() => world.stop('a'));
    op.tolerate(/JetStream/);
    await stopAll();
    world.broker.setJetStream(false);
    await op.require({ founders: 3, n: 2, removeAfter: 1 }, false);
    await op.idle('a');
    world.broker.setJetStream(true);
    await stopAll();
    await op.require({}, false);
  },

  async 'a join and a leave are interrupted'(op) {
    const { run } = op;
    await op.require({ isOnDisk: true, founders: 3, n: 3, removeAfter: Infinity });
    const [id, absent] = [op.outsider, run.pick('member', op.ids)];
    op.tolerate(REJOINS);
    // A change needs every member, so it stays in progress while one is down.
    await op.halt([absent]);
    await op.interruptStart(id, run.pick('file', ['store.json.new', `members/${id}`, 'store.json']));
    await op.open([id]);
    await op.until(
      'the role of a joining member',
      () => op.call(async ({ store }) => (await store.listMembers()).get(id)),
      'learner',
    );
    await op.resume([absent], { processes: [...op.founders, id] });
    await op.close(absent).then(() => op.open([absent]));
    op.members = [...op.members, { id }];
    op.renewed.add(id);
    op.isSpent = true;
    op.tolerate(RAFT_RETRY);
    await op.until('the join', () => op.call(({ store }) => store.ring.next), null);
    await op.halt([absent]);
    await op.untilElected();
    op.away.add(id);
    run.expect(
      'a blocked leave',
      await op.call(({ store }) => kindOf(store.leave(id, { timeout: 100 }))),
      'outcome-unknown',
    );
    await op.until('the leave has begun', () => op.call(({ store }) => store.ring.next !== null, id), true);
    const blocked = op.call(({ store }) => Promise.all([store.leave(id), store.rebalanced()].map(kindOf)), id);
    await run.world.sleep(QUORUM_TIMEOUT);
    await op.close(id);
    run.expect('blocked calls after a close', await blocked, ['outcome-unknown', 'closed']);
    await op.open([id]);
    await op.resume([absent]);
    op.forget(id);
    await op.verify();
    await expectRetired(op, id);
  },
});

/** A voter leaves. Its process may stop as soon as the call resolves, and must not join again if it keeps running. */
async function leave(op: ProcessOperator, id: string): Promise<void> {
  const { run } = op;
  run.note(`${id} leaves`);
  op.forget(id);
  const caller = run.deal('leaves by itself', [true, false]) ? id : run.pick('caller', op.processes);
  await op.call<unknown>(({ store }) => store[run.pick('method', ['leave', 'removeMember'])](id), caller);
  run.expect('the voters after a leave', await op.votersAt(caller), op.ids);
  await op.verify();
  await expectRetired(op, id);
}

async function expectRetired(op: ProcessOperator, id: string): Promise<void> {
  const disk = op.run.world.disk(id);
  const remains = async () => [
    await op.call(async ({ system }) => (await system.whereis(`dht/${id}`)) !== undefined, id),
    ...(await disk.volumesIn(`${op.directory}/members`)),
    ...(await disk.volumesIn(`${op.directory}/raft`)),
  ];
  await op.until('the actor and the volumes of a former member', remains, [false]);
  await op.close(id);
  await op.run.world.stop(id);
}

async function stayAway(op: ProcessOperator, ids: readonly string[], isRemoved: boolean): Promise<void> {
  const { run } = op;
  const epoch = () => op.call(({ store }) => store.ring.epoch);
  run.note(`${ids} stay away`);
  op.tolerate(RAFT_RETRY);
  for (const id of ids) op.away.add(id);
  const overdue = run.world.sleep(REMOVE_AFTER - 100).then(epoch);
  await Promise.all(ids.map((id) => run.world.stop(id)));
  run.expect('the epoch before a member is overdue', await overdue, op.ring.epoch);
  if (isRemoved) {
    await op.until('the epoch after a removal', epoch, op.ring.epoch + 2, 2 * REMOVE_AFTER);
    for (const id of ids) op.forget(id);
    await op.verify();
    await op.operate();
    for (const id of ids) await op.add(id);
  } else {
    await run.world.sleep(REMOVE_AFTER / 2);
    await op.untilElected();
    if (ids.length === 1) await op.call(({ store, system }) => op.keys.operate(store, system, op.keys.all));
    // A process that is back in the cluster may still turn out to have lost its data.
    for (const id of ids) await run.world.start(id).then(() => run.world.sleep(600));
    run.expect('the epoch while too many members are missing', await epoch(), op.ring.epoch);
    await op.resume(ids);
    for (const id of ids) await op.untilReady(id);
    const samples = await op.call(({ store }) => op.keys.differences(store));
    run.expect(
      'the writes that a ready member lacks',
      samples.filter(({ member }) => ids.includes(member)),
      [],
    );
  }
  await op.verify();
  op.expectLog(REJOINS, isRemoved);
}
