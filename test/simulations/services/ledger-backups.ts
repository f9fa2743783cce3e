/** Backs up a service from `defineService` while its logs are compacted, its disk fails and other backups compete. */
import type { System } from '@troupe/actors';
import { PAGE_BYTES } from '@troupe/service-kit';
import { takeLogs } from '../episodes.ts';
import { codeOf, type Run } from '../model/run.ts';
import { Ledger } from './ledger.ts';
import { LedgerGroup, MEMBERS } from './ledger-group.ts';

const PAUSE_MAX = 2_000;
/** Long enough for a write. No multiple is close to `PAUSE_MAX`. */
const STEP = 450;
const COMPACTION_BYTES = 4 << 20;

export async function backupsEpisode(run: Run, system: System): Promise<void> {
  const group = new LedgerGroup(run, system);
  await group.start();
  for (let round = 0; round < 4; round++) await backUp(group);
  await pauseWrites(group, run.pick('member', MEMBERS));
}

/** Makes a write fail. Unless the disk is only full, the volume must be reopened and the record is lost. */
async function failWrite(group: LedgerGroup, member: string, fault: string): Promise<void> {
  const { run, disk } = group;
  if (fault.includes('broken')) disk.replace(disk.copy(`${group.directory}/${member}`));
  if (fault.includes('full')) disk.fill();
  run.expect(`a write to a ${fault} disk`, await group.write(member), 'failed');
  if (fault.includes('broken')) group.of(member).numbers.pop();
}

async function backUp(group: LedgerGroup): Promise<void> {
  const { run, disk } = group;
  const [member, controller] = [run.pick('later member', MEMBERS.slice(1)), new AbortController()];
  const fault = run.deal('disk', ['healthy', 'broken', 'full', 'broken and full']);
  const event = fault.includes('full')
    ? 'none'
    : run.deal('during a backup', ['compaction', run.pick('failure', ['rival', 'abort', 'broken', 'stop'])]);
  run.note(`a backup with a ${fault} disk and ${event}`);
  await group.write('a');
  for (const pages of event === 'none' ? [] : [0, 1, 0, run.pick('pages', [0, 0.6]), 0])
    await group.write(member, pages * PAGE_BYTES);
  if (fault !== 'healthy') await failWrite(group, member, fault);
  const events = {
    none() {},
    compaction: () => group.write(member, COMPACTION_BYTES).then(() => group.write(member)),
    rival: () => group.ask(member, { kind: 'copy', step: 'pause', id: 'rival' }),
    abort: () => controller.abort(),
    broken: () => failWrite(group, member, 'broken'),
    stop: () => group.handle.close(),
  };
  const [saved, chunks, begin] = [structuredClone(group.members), [] as Uint8Array[], run.world.now];
  await using handle = await Ledger.attach(group.system, { name: group.name });
  let [progress, hasHappened, failure] = [0, false, ''];
  try {
    for await (const chunk of handle.backupChunks({
      signal: controller.signal,
      onProgress: ({ bytes }) => (progress = bytes),
    })) {
      chunks.push(chunk);
      if (progress > 0 && !hasHappened) await events[event]();
      hasHappened = progress > 0;
    }
  } catch (error) {
    failure = codeOf(error).replace('TROUPE_SERVICE_', '');
  }
  disk.free();
  const isLost = fault === 'broken and full' || event === 'rival' || event === 'stop';
  // A member whose disk fails may have read its whole copy already.
  if (event !== 'broken' || failure !== 'UNAVAILABLE')
    run.expect('the error of a backup', failure, isLost ? 'UNAVAILABLE' : event === 'abort' ? 'CANCELLED' : '');
  if (event !== 'stop') await group.write('a');
  run.expect(
    'whether a backup reports progress and ends its pause',
    [hasHappened, run.world.now - begin < PAUSE_MAX],
    [fault !== 'broken and full', true],
  );
  await group.handle.close();
  const restore = `/backup-${run.nextId()}`;
  if (!failure) {
    await disk.writeFile(restore, Buffer.concat(chunks));
    [group.members, group.directory] = [saved, `${restore}-restored`];
  }
  await group.start(failure ? {} : { restore });
  await group.verify();
  // With tiny thresholds, a large log takes many turns to load.
  takeLogs(run, /the storage of a core failed|TROUPE_STORAGE_FULL|a slow handler/);
}

/** A member pauses its writes for one backup at a time, and not for long. */
async function pauseWrites(group: LedgerGroup, member: string): Promise<void> {
  const { run } = group;
  let [owner, pausedUntil, waiting] = ['', 0, 0];
  for (let round = 0; round < 40; round++) {
    const [step, id] = [
      run.pick('step', ['pause', 'pause', 'resume', 'resume', 'end', 'page']),
      run.pick('backup', ['x', 'x', 'y']),
    ];
    if (step === 'pause') [owner, pausedUntil] = [id, run.world.now + PAUSE_MAX];
    const { outcome } = await group.ask(member, { kind: 'copy', step, id, entry: 1e6, offset: 0 });
    run.expect(`the step ${step}`, outcome, id !== owner ? 'lost' : step === 'page' ? 'page' : 'done');
    if (id === owner && (step === 'resume' || step === 'end')) [owner, pausedUntil] = [step === 'end' ? '' : id, 0];
    if (waiting === 0) {
      waiting = 1;
      group.write(member).then(() => waiting--, codeOf);
    }
    await run.world.sleep(STEP * run.pick('steps', [1, 2, 3, 5]));
    if (pausedUntil > 0 && run.world.now > pausedUntil) [owner, pausedUntil] = ['', 0];
    const { position, writes } = (await group.ask(member, { kind: 'status' }))['progress'] as {
      position: number;
      writes: { begun: number; finished: number };
    };
    run.expect(
      'the progress of a member',
      [waiting, writes.begun - writes.finished, position],
      [Math.sign(pausedUntil), waiting, group.of(member).numbers.length],
    );
  }
  await group.verify();
  await group.handle.close();
}
