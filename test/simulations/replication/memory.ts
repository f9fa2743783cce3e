/** Predicts what replicas do when memory runs short: which commands they reject, and when they take snapshots early. */
import { Refusal, type System } from '@troupe/actors';
import type { MemoryReading } from '@troupe/actors/internal';
import { Dispatcher } from '@troupe/replication';
import { memoryChecks } from '@troupe/replication/internal';
import { PAGED_BYTES_MIN, pagedSnapshots } from '@troupe/state-machine/internal';
import { takeLogs } from '../episodes.ts';
import { codeOf, type Run } from '../model/run.ts';
import { machineOf, Probe } from './faulty-machines.ts';
import { ModelGroup } from './model-group.ts';
import { type Replica, Replicas } from './replica.ts';

/** Long enough for a new reading, and for an alarm to reach the clients. */
const SETTLE = 200;
/** A generous bound on the time until a member reads its memory again. */
const RECHECK = 3_000;
const LIMIT = 1_000;
const SCREENED_BYTES_MAX = 1 << 20;

interface Command {
  readonly id: number;
  readonly grows: boolean;
  readonly bytes: number;
}

const setMemory = (system: System, reading?: MemoryReading): unknown =>
  Object.assign(system.kernel.host, { memory: () => reading });

export async function admissionEpisode(run: Run, system: System): Promise<void> {
  const { world } = run;
  const kinds = run.several(3, () =>
    run.deal('machine', [
      'guarded',
      'guarded',
      'guarded',
      'guarded',
      'unguarded',
      'unguarded',
      'throws',
      'unreachable',
    ]),
  );
  const machines = kinds.map((kind) => ({
    ...machineOf('plain', new Probe()),
    stateSize: () => NaN,
    ...(kind !== 'unguarded' && {
      growsState: (_state: unknown, { grows }: Command) => (kind === 'throws' ? JSON.parse('') : grows),
    }),
  }));
  const [group, faults] = [new Replicas(run, system, machines), run.choose('faults', 2)];
  const guards = group.all.filter((_, rank) => kinds[rank] === 'guarded').map(({ id }) => id);
  await group.start(faults);
  for (const [rank, replica] of group.all.entries()) {
    const screened = new Set<number>();
    replica.intercept = (request) => {
      if (request.kind !== 'screen-commands') return;
      const commands = request.commands as unknown as Command[];
      const bytes = commands.reduce((sum, each) => sum + each.bytes, 0);
      run.expect('whether a screening is too large', commands.length > 1 && bytes > SCREENED_BYTES_MAX, false);
      run.expect(
        'the commands that are screened again',
        commands.filter(({ id }) => screened.has(id) || !screened.add(id)),
        [],
      );
      if (kinds[rank] === 'unreachable') throw new Refusal('The replica is unreachable.');
    };
  }
  const client = admittedClient(run, group);
  for (let round = 0; round < 2; round++) {
    // A command that may be in the log is never rejected.
    client.isDown = true;
    const early = client.submit({ id: run.nextId(), grows: true, bytes: 1 });
    await world.sleep(SETTLE);
    setMemory(system, { level: 'full', resource: 'heap', used: LIMIT, limit: LIMIT });
    if (run.oneIn(2, 'noticed by health')) await group.problems();
    else group.write();
    await world.sleep(SETTLE + run.choose('rechecks', 3) * RECHECK);
    run.expect('whether the alarm is raised', group.checks.admission.isActive, kinds.length > faults);
    client.recover();
    run.expect('a command from before the alarm', await early, 'ok');
    await client.burst(guards.length > faults ? guards : 'ok');
    run.expect(
      'whether commands are still screened',
      group.checks.admission.isActive,
      kinds.filter((kind) => kind !== 'unguarded').length > faults,
    );
    run.expect(
      'the replicas without memory',
      (await group.problems()).filter((text) => /out of memory/.test(text)).length,
      kinds.length,
    );
    setMemory(system);
    const isCleared = run.oneIn(2, 'alarm is cleared');
    await world.sleep(isCleared ? SETTLE + RECHECK : 20);
    if (isCleared) run.expect('whether the alarm remains', group.checks.admission.isActive, false);
    await client.burst('ok');
    await world.sleep(SETTLE + RECHECK);
  }
  run.expect('the warnings', takeLogs(run, /out of memory/), kinds.length);
  setMemory(system, { level: 'full', resource: 'heap', used: LIMIT, limit: LIMIT });
  group.write();
  await group.stop();
  setMemory(system);
}

function admittedClient(run: Run, { lifetime: { host }, checks }: Replicas<unknown>) {
  const held: (() => void)[] = [];
  const transport = new ModelGroup<readonly unknown[], readonly unknown[]>(host, (_to, reply, _timeout, done) => {
    if (client.isDown) held.push(() => done({ kind: 'failed', cause: undefined, mayBeDone: true, leader: null }));
    else host.soon(() => done({ kind: 'answered', reply }));
  });
  transport.admission = checks.admission;
  const dispatcher = new Dispatcher(transport, {
    isReady: () => true,
    requestOf: (items) => ({ request: items, items }),
    answersIn: (reply) => reply,
    done: (item) => item.succeed('ok') === undefined,
    hasEffects: true,
  });
  const client = {
    isDown: false,
    recover(): void {
      client.isDown = false;
      for (const fail of held.splice(0)) fail();
    },
    submit: (command: Command) =>
      new Promise((...ends) => dispatcher.submit(command, command.bytes, {}, ...ends)).catch(
        (error) => error.data.members ?? codeOf(error),
      ),
    async burst(ifGrowing: unknown): Promise<void> {
      const calls = run.several(8, async () => {
        const command = {
          id: run.nextId(),
          grows: run.oneIn(2, 'grows'),
          bytes: run.pick('size', [0, 0.5, 2]) * SCREENED_BYTES_MAX,
        };
        if (run.oneIn(2, 'later')) await host.nextTurn();
        run.expect('a command', await client.submit(command), command.grows ? ifGrowing : 'ok');
      });
      await Promise.all(calls);
    },
  };
  return client;
}

const FILLER = new Uint8Array(PAGED_BYTES_MIN);

export async function earlySnapshotEpisode(run: Run, system: System): Promise<void> {
  const mayShare = run.deal('shares values', [false, true]);
  let [size, held, requests, isShared, copies] = [0, 0, 0, false, false];
  const snapshots = pagedSnapshots<null>(
    function* (_state, writer) {
      writer.write(mayShare && FILLER);
      yield void writer.isPageOver();
      writer.share('.'.repeat(200));
    },
    function* () {
      yield;
      return null;
    },
  );
  const machine = {
    create: () => null,
    apply() {},
    query() {},
    stateSize: () => size,
    stateSizeMax: LIMIT / 2,
    ...snapshots,
  };
  const group = new Replicas(run, system, [machine]);
  const replica = group.all[0] as Replica<null>;
  replica.intercept = ({ kind }) => void (kind === 'take-snapshot' && requests++);
  await group.start();
  const checkpoints: { state: null; isHeapShort?: () => boolean } = { state: null };
  const pbftChecks = memoryChecks('other', machine)(
    replica.ctx,
    { group: group.name, options: { self: '', nodes: [] } },
    checkpoints,
  );
  const data = replica.running.copy().state;
  await run.world.sleep(SETTLE);
  for (let round = 0; round < 14; round++) {
    const [level, used] = [run.pick('level', ['ok', 'high', 'full']), run.pick('used', [250, 500, 501])];
    const resource = run.pick('resource', ['heap', 'heap', 'container', 'container', undefined]);
    const event = run.pick('event', ['write', 'write', 'write', 'snapshot', 'restore', 'restore']);
    size = run.pick('size', [20, 20, 70, 150, 151, 450]);
    setMemory(system, resource && { level, resource, used, limit: LIMIT });
    await run.world.sleep(SETTLE);
    const isHeapShort = resource === 'heap' && used > 0.5 * LIMIT && size > 0.02 * LIMIT;
    let isDue = false;
    if (event === 'write') {
      const bytes = run.pick('bytes', [30, 50, 80]);
      group.write(bytes);
      group.commit(null);
      [held, copies] = [held + bytes, copies || isHeapShort];
      isDue =
        (isShared && copies && resource !== undefined) ||
        (resource === 'container' && held - size > { ok: Infinity, high: 80, full: 30 }[level]);
    } else {
      if (event === 'snapshot') replica.snapshot();
      else replica.restore(data);
      copies ||= event === 'restore' && (isHeapShort || (resource === 'heap' && size > 0.15 * LIMIT));
      [held, isShared] = [size, mayShare && !copies];
    }
    run.expect(
      'whether checkpoints leave the heap',
      checkpoints.isHeapShort?.(),
      resource === 'heap' && Math.max(used, size) > LIMIT / 4,
    );
    run.expect(
      'whether the quota is near',
      /quota/.test(JSON.stringify(replica.answer({ kind: 'list-problems' }))),
      size === 450,
    );
    await run.world.sleep(SETTLE);
    run.expect(
      `the early snapshots after a ${event}`,
      [requests, !!replica.running.copiesValues],
      [Number(isDue), copies],
    );
    requests = 0;
  }
  pbftChecks.stop();
  await group.stop();
  setMemory(system);
  takeLogs(run, /memory/);
}
