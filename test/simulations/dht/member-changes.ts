/** Members of a store on threads join and leave: under load, concurrently, by mistake, and with interruptions. */
import * as dht from '@troupe/dht/service';
import { type Host, kindOf, outcomeOf, partOf, RESOLVED, VOTER_RESUMES, VOTERS_MAX } from './operator.ts';
import { onThreads, PROCESS, type ThreadOperator } from './thread-operator.ts';
import { DhtUser, spawnUser } from './user.ts';

const DUPLICATE = 'TROUPE_DHT_DUPLICATE_MEMBER';
const NOT_MEMBER = 'TROUPE_DHT_NOT_MEMBER';

export default onThreads('model:dht-members', {
  async 'members join and leave'(op) {
    await op.require({ isOnDisk: true, founders: op.run.pick('founders', [3, 4]) });
    for (let round = 0; round < 3; round++) {
      await join(op);
      await depart(op);
    }
  },

  async 'a store grows from one member'(op) {
    await op.require({ founders: 1 });
    await op.call(async ({ store }) =>
      op.run.expect('the last leave', await outcomeOf(store.leave('main')), 'TROUPE_DHT_INVALID'),
    );
    await join(op);
    await depart(op, 'main');
    op.isSpent = true;
  },

  async 'members change concurrently'(op) {
    await op.require({ founders: 6, n: 3 });
    const [added, leaving] = [op.newMember(), op.run.pick('member', op.members)];
    await op.underLoad(
      op.call(async ({ store }) => {
        const changes = [store.join(added), store.leave(leaving.id)];
        // The member returns while its former incarnation is still being stopped.
        await op.until('the departure', () => store.ring.members.some(({ id }) => id === leaving.id), false);
        await Promise.all([...changes, store.join(leaving)]);
      }),
    );
    op.members = [...op.members, added];
    op.renewed.add(added.id).add(leaving.id);
  },

  async 'changes are interrupted'(op) {
    await op.require({ isOnDisk: true, founders: 3 });
    for (let round = 0; round < 4; round++) {
      await interruptedJoin(op);
      if (op.members.length > 3) await interruptedDeparture(op);
    }
  },

  async 'a member with the last replicas is removed'(op) {
    await op.require({ n: 1, founders: 4 });
    const ids = op.ids.filter((_, at) => at % 2 === 1);
    op.loseData(ids);
    await op.call(({ store }) => Promise.all(ids.map((id) => store.remove(id))));
    for (const id of ids) op.forget(id, true);
    op.expectLossLogged();
    op.isSpent = true;
  },
});

/** Returns a member that can join. The files of a removed member must be deleted first. */
async function candidate(op: ThreadOperator): Promise<Required<dht.MemberOptions>> {
  const member = op.newMember();
  if (op.removed.delete(member.id)) {
    const outcome = await op.call(({ store }) => outcomeOf(store.join(member)));
    op.run.expect("a join with a former member's files", outcome, 'TROUPE_DHT_FOREIGN_DIRECTORY');
    await op.removeFiles(PROCESS, `members/${member.id}`);
  }
  if (op.run.deal('name is taken', [false, false, true])) {
    await op.call(async ({ store, system }) => {
      await using _ = await system.spawn(DhtUser, undefined, { name: `dht/${member.id}` });
      op.run.expect(
        'a join whose member cannot start',
        await outcomeOf(store.addMember(member.id, { node: member.node })),
        'TROUPE_NAME_TAKEN',
      );
    });
    if (op.settings.isOnDisk) await op.verifyFiles(PROCESS, 0);
  }
  op.renewed.add(member.id);
  return member;
}

async function join(op: ThreadOperator): Promise<void> {
  const { run } = op;
  const method = run.deal('join', ['idle', 'join', 'addMember', 'abandoned']);
  const drawn = await candidate(op);
  const { id, node } = drawn;
  const member = method === 'addMember' ? { id, node } : drawn;
  const reports: dht.RebalanceProgress[] = [];
  op.members = [...op.members, member];
  run.note(`join: ${method}`);
  const joining = op.call(async (host) => {
    const { store } = host;
    if (method === 'addMember') {
      run.expect('a short addMember', await kindOf(store.addMember(id, { node, timeout: 1 })), 'outcome-unknown');
      await store.addMember(id, { node });
      return run.expect('the role of an added member', (await store.listMembers()).get(id), 'voter');
    }
    const abort = new AbortController();
    let roles: Promise<Map<string, string>> | undefined;
    const onProgress = (progress: dht.RebalanceProgress): void => {
      if (reports.push(progress) > 1) return;
      roles = store.listMembers();
      if (method === 'abandoned') abort.abort();
      throw new Error('A mistake in the callback.');
    };
    const change = store.join(member, { onProgress, signal: abort.signal });
    const [kind, second] = await Promise.all([kindOf(change), outcomeOf(store.join(member))]);
    run.expect(
      'two joins of one member',
      [kind, second],
      [abort.signal.aborted ? 'outcome-unknown' : RESOLVED, DUPLICATE],
    );
    const result = await (abort.signal.aborted ? store.rebalanced() : change);
    await expectFinished(op, host, result);
    op.expectLog(/onProgress callback threw/, result.total > 0);
    if (result.total === 0) return;
    if (result.keys > 10) run.expect('the role of a joining member', (await roles)?.get(id), 'learner');
    run.expect('the last report', reports.at(-1), abort.signal.aborted ? reports[0] : result);
    if (method === 'idle') run.expect('the keys were counted', result.keys >= op.keysOf(id, store.ring).length, true);
    // A later report would throw, and be logged.
    Object.freeze(reports);
  });
  await (method === 'idle' ? joining : op.underLoad(joining));
  await op.verify();
}

async function depart(op: ThreadOperator, id: string = op.run.pick('member', op.ids)): Promise<void> {
  const method = op.run.deal('departure', ['leave', 'remove', 'removeMember']);
  op.run.note(method);
  op.forget(id, method === 'remove');
  const departure = op.call(async (host) => {
    const result = await host.store[method](id);
    op.run.expect('the actor of a former member', await host.system.whereis(`dht/${id}`), undefined);
    await expectFinished(op, host, result ?? (await host.store.rebalanced()));
    op.run.expect('a second departure', await outcomeOf(host.store[method](id)), NOT_MEMBER);
  });
  // A removal treats the member as dead, so the writes that it coordinates may have an unknown outcome.
  await (method === 'remove' ? departure : op.underLoad(departure));
  await op.verify();
}

/** A change resolves only when the ring, the voters and the files have their final state. */
async function expectFinished(
  op: ThreadOperator,
  { store, system }: Host,
  progress: dht.RebalanceProgress,
): Promise<void> {
  const { run, ids } = op;
  const { epoch, members, next } = store.ring;
  run.expect('the ring after a change', [epoch, members.map(({ id }) => id), next], [op.ring.epoch + 2, ids, null]);
  run.expect('the progress', [progress.epoch, progress.done], [epoch - 1, progress.total]);
  const staying = op.voters.filter((id) => ids.includes(id));
  op.voters = [...new Set([...staying, ...ids])].slice(0, VOTERS_MAX).sort();
  if (op.settings.isOnDisk) await op.verifyFiles(PROCESS, 0);
  run.expect('the voters', partOf(await system.health(), 'raft')?.group?.members.toSorted(), op.voters);
  await using user = await spawnUser(run, system, 'n1');
  run.expect('the ring of a new client', await user(async (ctx) => (await dht.attach(ctx)).ring), store.ring);
  const detectors = async () => partOf(await system.health(), 'membership')?.group?.members.toSorted();
  await op.until('the members of the failure detector', detectors, ids);
}

/** Stops the store in one of the phases of a change. Returns the kind of the change's error. */
async function interrupt(
  op: ThreadOperator,
  label: string,
  change: (store: dht.DhtStore) => Promise<unknown>,
): Promise<string> {
  const { run } = op;
  const [epochs, ticks] = run.deal(label, [
    [0, 15],
    [0, 80],
    [1, 10],
    [2, 30],
  ]);
  const outcome = op.call(({ store }) => kindOf(change(store))).catch(() => 'outcome-unknown');
  await op.call(async ({ store }) => {
    while (store.ring.epoch < op.ring.epoch + epochs) await run.world.sleep(2);
  });
  await run.world.sleep(run.choose('interrupted after', ticks));
  run.note(label);
  // The power can fail while the store of a new voter is being created.
  op.tolerate(VOTER_RESUMES, /its addition was interrupted/);
  await op.stop();
  return await outcome;
}

const isListed = ({ ring }: dht.DhtHandle, id: string): boolean =>
  (ring.next ?? ring.members).some((member) => member.id === id);

async function interruptedJoin(op: ThreadOperator): Promise<void> {
  const { run } = op;
  const member = await candidate(op);
  const kind = await interrupt(op, 'a join is interrupted', (store) => store.join(member));
  const isMarked = await op.disk.exists(`${op.directory}/joining/${member.id}`);
  const hasFinished = !isMarked && (await op.disk.exists(`${op.directory}/members/${member.id}`));
  const members = [...op.members, member];
  await op.open(undefined, { nodes: hasFinished || (isMarked && run.oneIn(3, 'listed')) ? members : op.members });
  op.members = members;
  await op.call(async ({ store }) => {
    if (kind !== 'outcome-unknown')
      run.expect(`the effect of a join that was ${kind}`, isListed(store, member.id), kind === RESOLVED);
    // The operator may also give the member up, without repeating the join.
    if (isMarked && isListed(store, member.id) && run.deal('repeats the join', [true, false]) === false) {
      op.forget(member.id, true);
      return void (await store.remove(member.id));
    }
    for (const isDone of [hasFinished, true])
      run.expect('a repeated join', await outcomeOf(store.join(member)), isDone ? DUPLICATE : RESOLVED);
  });
  await op.verify();
}

async function interruptedDeparture(op: ThreadOperator): Promise<void> {
  const { run } = op;
  const [id, method] = [run.pick('member', op.ids), run.deal('interrupted method', ['leave', 'leave', 'remove'])];
  const kind = await interrupt(op, 'a departure is interrupted', (store) => store[method](id));
  op.tolerate(new RegExp(`to add ${id}, call join`));
  await op.open();
  await op.call(async ({ store }) => {
    if (kind !== 'outcome-unknown')
      run.expect(`the effect of a departure that was ${kind}`, isListed(store, id), kind !== RESOLVED);
    await (isListed(store, id) ? store[method](id) : store.rebalanced());
  });
  op.forget(id, method === 'remove');
  await op.verify();
}
