/** The processes of a store lose their disks, mount the wrong ones, and are recovered or restored. */
import { FILES_MISSING, partOf, RAFT_RETRY, RESOLVED } from './operator.ts';
import { acrossProcesses, NAMES, type ProcessOperator } from './process-operator.ts';

const FOREIGN = 'TROUPE_DHT_FOREIGN_DIRECTORY';
const BACKUP = '/backup';
const ON_DISK = { isOnDisk: true, founders: 3, n: 3, removeAfter: Infinity };

export default acrossProcesses('model:dht-disks', {
  async 'a store has more founders than voters'(op) {
    await op.require({ founders: NAMES.length, removeAfter: Infinity });
    await lose(op, NAMES.at(-1) as string, '');
    op.isSpent = true;
  },

  async 'a process loses files'(op) {
    await op.require(ON_DISK);
    for (let round = 0; round < 3; round++)
      await lose(op, op.run.pick('member', op.ids), op.run.deal('lost', ['', 'raft', 'members']));
  },

  async 'the only process loses its files'(op) {
    await op.require({ ...ON_DISK, founders: 1 });
    await op.close('a');
    await op.removeFiles('a', 'raft');
    for (const acceptDataLoss of [true, false]) {
      op.run.expect('a start without the log', await op.tryOpen('a', { acceptDataLoss }), 'TROUPE_RAFT_STORE_MISSING');
      await op.removeFiles('a', 'members');
    }
    await op.open(['a'], { acceptDataLoss: true });
    op.loseData(['a']);
    op.keys.forget(() => true);
    op.tolerate(FILES_MISSING, /every replica/);
  },

  async 'a process mounts the wrong disk'(op) {
    const { run } = op;
    await op.require(ON_DISK);
    const [id, other] = run.pick('members', [
      ['a', 'b'],
      ['c', 'a'],
    ]);
    const disk = run.world.disk(id);
    op.tolerate(RAFT_RETRY);
    await op.close(id);
    const foreign = disk.copy(op.directory);
    await op.require(op.settings, false);
    await op.close(id);
    const older = disk.copy(`${op.directory}/members`);
    await op.open([id]);
    await op.verify();
    await op.operate();
    await op.close(id);
    const current = disk.copy();
    const mountOther = () => disk.replace(run.world.disk(other).copy(op.directory));
    const mistakes: readonly [code: string, advice: RegExp, mount: () => unknown][] = [
      [FOREIGN, /./, () => disk.replace(foreign, op.directory)],
      [FOREIGN, /renamed/, mountOther],
      ['TROUPE_GROUP_STORE_OUTDATED', /refilled/, () => disk.replace(older)],
    ];
    for (const _ of mistakes) {
      const [code, advice, mount] = run.deal('mistake', mistakes);
      mount();
      const outcome = await op.tryOpen(id);
      run.expect(`a start (${op.lastError})`, [outcome, advice.test(op.lastError)], [code, true]);
      disk.replace(current);
    }
    // An older copy that starts first is stopped when the others return.
    await Promise.all(op.ids.map((each) => run.world.stop(each)));
    disk.replace(older);
    await op.open([id]);
    await op.open(op.ids.filter((each) => each !== id));
    const isRejected = () =>
      op.call(async ({ system }) => /older copy/.test(partOf(await system.health(), 'dht')?.reason ?? ''), id);
    await op.until('the health reports an older copy', isRejected, true);
    op.tolerate(/older copy/);
    await lose(op, id, '');
  },

  async 'a store is recovered from one process'(op) {
    const { run } = op;
    await op.require({ ...ON_DISK, hasStrongKeys: true });
    const id = run.pick('survivor', op.ids);
    const [wiped, kept] = op.ids.filter((each) => each !== id) as [string, string];
    const recovering = { recoverFrom: id };
    op.tolerate(RAFT_RETRY);
    await op.close(id);
    run.expect('a recovery beside running voters', await op.tryOpen(id, recovering), 'TROUPE_DHT_INVALID');
    await Promise.all([wiped, kept].map((each) => op.close(each)));
    run.world.disk(wiped).wipe();
    op.renewed.add(wiped);
    run.expect(
      'a recovery from an empty disk',
      await op.tryOpen(wiped, { recoverFrom: wiped }),
      'TROUPE_STORAGE_MISSING',
    );
    await Promise.all([wiped, kept].map((each) => run.world.stop(each)));
    for (const file of ['recovery/raft', run.pick('file', ['recovery/state', '.replaced'])])
      await op.interruptStart(id, file, recovering);
    await op.open([id], recovering);
    const outcome = await op.tryOpen(kept, recovering);
    run.expect(
      'a start with the former log',
      [outcome, /folder 'raft'/.test(op.lastError)],
      ['TROUPE_RAFT_FOREIGN_STORE', true],
    );
    await op.removeFiles(kept, 'raft');
    await op.open([wiped, kept], recovering);
    await op.verify();
    op.expectLog(FILES_MISSING, 1);
    // The option has no further effect until the process has started without it.
    for (const overrides of [recovering, recovering, {}]) await op.close(id).then(() => op.open([id], overrides));
    await op.close(id);
    run.expect('a second recovery', await op.tryOpen(id, recovering), 'TROUPE_DHT_INVALID');
    await op.open([id]);
    op.expectLog(/recovered a store/, 1);
  },

  async 'a backup is restored across processes'(op) {
    const { run } = op;
    await op.require(ON_DISK);
    const [id, saved] = [run.pick('member', op.ids), new Map(op.keys.values)];
    await op.call(({ store }) => store.backup(BACKUP), id);
    const bytes = (await run.world.disk(id).readFile(BACKUP)) as Uint8Array;
    await op.operate();
    await op.close(id);
    op.tolerate(RAFT_RETRY);
    const early = { storage: { directory: '/early', restore: BACKUP } };
    run.expect('a restore beside the old store', await op.tryOpen(id, early), 'TROUPE_RESTORE_MISMATCH');
    await op.reset(3);
    for (const each of op.ids) await run.world.disk(each).writeFile(BACKUP, bytes);
    const restoring = { storage: { directory: op.directory, restore: BACKUP } };
    op.keys.values = saved;
    await op.open(op.ids, restoring);
    await op.verify();
    await op.operate();
    await op.close(id);
    await op.removeFiles(id, '');
    op.renewed.add(id);
    run.expect('a refill with the option still set', await op.tryOpen(id, restoring), RESOLVED);
    op.expectLog(FILES_MISSING, 1);
  },
});

/** @param folder the part of the store's directory that is lost */
async function lose(op: ProcessOperator, id: string, folder: string): Promise<void> {
  const { isOnDisk } = op.settings;
  op.run.note(`${id} loses '${folder}'`);
  await op.halt([id]);
  await op.removeFiles(id, folder);
  if (folder !== 'raft') op.renewed.add(id);
  const isInterrupted = isOnDisk && folder === '' && op.run.deal('refill is interrupted', [true, false]);
  if (isInterrupted) await op.interruptStart(id, op.run.pick('file', ['store.json', `members/${id}`]));
  await op.resume([id]);
  await op.untilReady(id);
  op.run.expect('the voters when the process is ready', await op.votersAt(id), op.voters);
  await op.verify();
  if (isInterrupted) op.takeLog(FILES_MISSING);
  else op.expectLog(FILES_MISSING, isOnDisk && folder !== 'raft');
}
