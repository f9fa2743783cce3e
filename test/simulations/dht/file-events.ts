/** A store on threads is started on files that are incomplete, lost, old or foreign, and with other options. */
import type * as dht from '@troupe/dht/service';
import { readText, writeDurably } from '@troupe/service-kit';
import { isStrong } from '../model/groups/dht-keys.ts';
import { FILES_MISSING, RESOLVED } from './operator.ts';
import { NODES, onThreads, PROCESS, type ThreadOperator } from './thread-operator.ts';

const FOREIGN = 'TROUPE_DHT_FOREIGN_DIRECTORY';
const MISSING = 'TROUPE_STORAGE_MISSING';
const BACKUP = '/backup';

export default onThreads('model:dht-files', {
  async 'a first start is interrupted'(op) {
    await op.require({ isOnDisk: true });
    await op.reset(3);
    op.keys.forget(() => true);
    const others = [op.founders.slice(1), [...op.founders.slice(1), op.newMember()]];
    for (const file of ['lock', 'store.json.new', 'raft/main', 'members/n1', 'store.json']) {
      const hasVolumes = (await op.disk.volumesIn(`${op.directory}/raft`)).length > 0;
      if (hasVolumes && !(await op.disk.exists(`${op.directory}/store.json`)))
        for (const nodes of others)
          op.run.expect('other founders', await op.tryOpen(PROCESS, { nodes }), 'TROUPE_GROUP_MISMATCH');
      await op.interruptStart(PROCESS, file, file === 'store.json.new' ? { partitions: 2 } : {});
    }
    await op.open();
    await op.operate();
    op.run.world.kill(PROCESS, { powerLoss: true });
    await op.open(undefined, { storage: { directory: op.directory, create: false } });
  },

  async 'a backup is restored on other members'(op) {
    const { run } = op;
    for (const hasStrongKeys of [false, true]) {
      await op.require({ hasStrongKeys });
      await op.call(({ store }) => store.backup(BACKUP));
      const [saved, bytes] = [new Map(op.keys.values), (await op.disk.readFile(BACKUP)) as Uint8Array];
      await op.operate();
      await op.reset(run.deal('restored members', [4, 6]));
      await op.disk.writeFile(BACKUP, bytes);
      await op.disk.syncDirectory('/');
      op.settings = { ...op.settings, isOnDisk: true, founders: op.founders.length };
      op.keys.values = saved;
      const storage = { directory: op.directory, restore: BACKUP };
      await op.interruptStart(PROCESS, run.deal('restored file', ['members/n1', 'store.json']), { storage });
      await op.open(undefined, { storage });
      await op.call(async ({ store }) => {
        for (const [id, status] of (await store.status()).members)
          run.expect(`the restored keys of ${id}`, (status as dht.MemberStatus).keys, op.keysOf(id, store.ring).length);
      });
      await op.disk.remove(BACKUP);
      await op.verify();
    }
  },

  async 'a start is rejected'(op) {
    const { run } = op;
    await op.require({ isOnDisk: true, founders: 3 });
    run.expect('a second instance', await op.tryOpen(PROCESS, { name: 'second' }), 'TROUPE_STORAGE_LOCKED');
    await op.close(PROCESS);
    const [{ disk, directory }, id] = [op, run.pick('member', op.ids)];
    const [keys, log] = [disk.copy(`${directory}/members/${id}`), disk.copy(`${directory}/raft/${id}`)];
    await op.open();
    await op.operate();
    await op.close(PROCESS);
    op.tolerate(/TROUPE_STORAGE_OWNER/);
    const current = disk.copy('/data');
    const nowhere = op.members.map((member) => (member.id === id ? { id, node: 'nowhere' } : member));
    const mistakes: readonly [code: string, advice: RegExp, mistake: dht.StartOptions | (() => unknown)][] = [
      [FOREIGN, /option 'name'/, { name: 'other' }],
      [
        'TROUPE_DHT_WRONG_RING',
        /cannot change/,
        run.pick('layout', [{ n: 4 }, { partitions: 2 }, { strongPrefixes: ['!'] }]),
      ],
      [FOREIGN, /another path/, { storage: { directory: `${directory}/store.json/data` } }],
      [MISSING, /create/, { storage: { directory: '/data/empty', create: false } }],
      ['TROUPE_OPTION_INVALID', new RegExp(`'${id}'`), { nodes: nowhere }],
      ['TROUPE_OPTION_INVALID', new RegExp(`'${id}'`), { nodes: nowhere, storage: { directory: '/data/new' } }],
      [FOREIGN, /./, () => op.removeFiles(PROCESS, 'store.json')],
      ...[{ format: 'other' }, { version: 2 }, { founders: 3 }, { layout: null }].map(
        (fields): (typeof mistakes)[number] => [FOREIGN, /not a store manifest/, () => editManifest(op, fields)],
      ),
      ['TROUPE_GROUP_STORE_OUTDATED', /refilled/, () => disk.replace(keys)],
      ['TROUPE_GROUP_STORE_OUTDATED', /Raft log .* refilled/, () => disk.replace(log)],
      ['TROUPE_STORAGE_OWNER', /./, () => editManifest(op, { id: 'other' })],
    ];
    for (const _ of mistakes) {
      const [code, advice, mistake] = run.deal('mistake', mistakes);
      if (typeof mistake === 'function') await mistake();
      const outcome = await op.tryOpen(PROCESS, typeof mistake === 'function' ? {} : mistake);
      run.expect(`a start (${op.lastError})`, [outcome, advice.test(op.lastError)], [code, true]);
      run.expect('a new directory', await disk.exists('/data/new'), false);
      disk.replace(current);
    }
    await op.open();
  },

  async 'the list of members differs'(op) {
    await op.require({ isOnDisk: true, founders: 4 }, false);
    await reopenWithLists(op);
    const [gone, back] = [op.founders[3] as dht.MemberOptions, op.newMember('n2')];
    await op.call(({ store }) =>
      Promise.all([store.leave(gone.id), store.leave(back.id)]).then(() => store.join(back)),
    );
    for (const { id } of [gone, back]) op.forget(id, false);
    op.members = [...op.members, back];
    op.renewed.add(back.id);
    await op.verify();
    await reopenWithLists(op);
  },

  async 'files are lost'(op) {
    for (let round = 0; round < 4; round++) await loseFiles(op);
  },
});

async function editManifest(op: ThreadOperator, fields: object): Promise<void> {
  const path = `${op.directory}/store.json`;
  await writeDurably(
    op.disk,
    path,
    JSON.stringify({ ...JSON.parse((await readText(op.disk, path)) ?? ''), ...fields }),
  );
}

/** A start warns if it ignores a part of the list. Release 0.1 did not record the founders. */
async function reopenWithLists(op: ThreadOperator): Promise<void> {
  const { run, members, founders } = op;
  const id = run.pick('founder', NODES.slice(0, 2));
  const edited = (fields: object) => members.map((member) => (member.id === id ? { ...member, ...fields } : member));
  const longer = [...members, { id: 'z', node: 'main' }];
  const isFirst = members === founders;
  const lists: readonly [readonly dht.MemberOptions[], RegExp | undefined, hasFounders: boolean][] = [
    [founders.map(({ id, node = id }) => ({ id, node: op.ids.includes(id) ? node : 'gone' })), undefined, true],
    [longer, /'nodes' lists .* to add z, call join/, true],
    [longer, isFirst ? /to add z/ : /ring lacks these members/, false],
    [members.filter((member) => member.id !== 'n2'), isFirst ? /to drop n2/ : undefined, false],
    [edited(run.deal('setting', [{ weight: 3 }, { zone: 'north' }])), new RegExp(`weight or zone of ${id}`), true],
  ];
  for (const _ of lists) {
    const [nodes, warning, hasFounders] = run.deal('list of members', lists);
    await op.close(PROCESS);
    if (!hasFounders) await editManifest(op, { founders: undefined });
    await op.open(undefined, { nodes });
    if (warning !== undefined) op.expectLog(warning, 1);
    op.expectLog(/lists|lacks/, 0);
    await editManifest(op, { founders: founders.map((founder) => founder.id) });
  }
}

async function loseFiles(op: ThreadOperator): Promise<void> {
  const { run } = op;
  await op.require({ isOnDisk: true, hasStrongKeys: true });
  // The stored ring must differ from the first one.
  if (op.ring.epoch === 1) {
    const member = op.newMember();
    await op.add(member);
    await op.verify();
  }
  const some = (ids: readonly string[], count: number): string[] => {
    const from = run.choose('first lost', ids.length);
    return [...ids, ...ids].slice(from, from + count);
  };
  const { voters, ids, settings } = op;
  const [logCount, memberCount] = run.deal('loss', [
    [0, ids.length],
    [1, run.choose('lost', settings.n)],
    [Math.ceil(voters.length / 2), 1],
    [voters.length, run.choose('lost', ids.length)],
  ]);
  const logs = some(voters, logCount);
  const lost = some(ids, memberCount);
  const recovers = 2 * logs.length >= voters.length;
  run.note(`the keys of [${lost}] and the logs of [${logs}] are lost`);
  await op.stop();
  const logPaths = logs.length === voters.length ? ['raft'] : logs.map((id) => `raft/${id}`);
  await op.removeFiles(PROCESS, ...lost.map((id) => `members/${id}`), ...logPaths);
  op.loseData(lost);
  if (logs.length === voters.length) op.keys.forget(isStrong);
  const acceptDataLoss = recovers || op.lostPartitions.length > 0;
  if (acceptDataLoss) run.expect('a start without the files', await op.tryOpen(PROCESS), MISSING);
  if (recovers)
    for (const file of ['recovery', 'recovery/state'])
      if (run.oneIn(2, 'interrupted')) await op.interruptStart(PROCESS, file, { acceptDataLoss });
  run.expect('a start with the remaining files', await op.tryOpen(PROCESS, { acceptDataLoss }), RESOLVED);
  op.expectLog(FILES_MISSING, lost.length);
  op.expectLog(/recovered a store/, recovers);
  await op.call(({ store }) => store.rebalanced());
  op.expectLossLogged();
  if (recovers && logs.length < voters.length)
    run.expect('the former logs are kept', (await op.disk.list(`${op.directory}/.replaced`)).length > 0, true);
  await op.verify();
}
