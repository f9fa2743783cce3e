/** Predicts when replicas compare themselves, and how long they keep the digests of coordinators that have crashed. */
import type { System } from '@troupe/actors';
import { clientHost } from '@troupe/service-kit';
import type { Run } from '../../../packages/simulations/src/model/run.ts';
import { takeLogs } from '../episodes.ts';
import { machineOf, Probe, type State } from './faulty-machines.ts';
import { type Replica, Replicas } from './replica.ts';

const DELAY = { first: 60_000, perRank: 5_000, perWork: 200, tolerance: 2_400 };
const DIGESTS = { max: 8, lifetime: 30_000 };
const ITEMS_PER_STEP = 16;

/** A change causes one comparison a minute later, or later still if hashing is slow. An idle group does nothing. */
export async function backgroundEpisode(run: Run, system: System): Promise<void> {
  const [{ world }, format] = [run, run.deal('background format', ['items', 'items', 'incremental', 'v8'])];
  const probes = Array.from({ length: run.pick('replicas', [1, 2, 3, 3, 3]) }, () => new Probe());
  const group = new Replicas(
    run,
    system,
    probes.map((probe) => machineOf(format, probe)),
  );
  const stepTime = format === 'items' ? run.deal('time of a step', [0, 11]) : 0;
  const starts: number[] = [];
  let afterMarker: (() => void) | undefined;
  await group.start();
  for (const [rank, replica] of group.all.entries()) {
    const [host, probe] = [clientHost(replica.ctx), probes[rank] as Probe];
    let [worked, inTurn] = [0, 0];
    // Hashing takes time on the replica's own clock.
    host.now = () => world.now + worked;
    probe.onStep = () => {
      worked += stepTime;
      if (stepTime > 0) run.expect('whether hashing blocks the thread', ++inTurn > ITEMS_PER_STEP, false);
    };
    replica.intercept = ({ kind, commands }) => {
      inTurn = 0;
      if (rank === 0 && kind === 'digest-expect') starts.push(world.now);
      if (rank > 0 || kind !== 'propose') return undefined;
      group.commit(commands?.[0]?.data);
      afterMarker = void afterMarker?.();
      return { kind: 'committed' };
    };
  }
  for (let [round, pausedUntil] = [0, 0]; round < 5; round++) {
    const event = run.deal('change', [
      'write',
      'write',
      'keep-alive',
      'restore',
      format === 'incremental' ? 'write' : run.pick('large', ['large restore', 'large snapshot']),
    ]);
    const rank = change(run, group, event);
    const isCompared = probes.length > 1 && event !== 'keep-alive' && !(event.startsWith('large') && format === 'v8');
    const due = Math.max(world.now + DELAY.first, pausedUntil) + rank * DELAY.perRank;
    // A write after the marker needs another comparison, and so does a snapshot that interrupts the digest.
    const isRepeated = isCompared && event === 'write' && run.oneIn(2, 'repeated');
    if (isRepeated) afterMarker = () => (format === 'incremental' ? group.all[0]?.snapshot() : group.write());
    const pause = DELAY.perWork * stepTime * (probes[0] as Probe).steps;
    const last = due + (isRepeated ? DELAY.first * Math.max(1, Math.ceil(pause / DELAY.first)) : 0);
    run.note(event);
    await world.sleep(10_000);
    if (event === 'write') group.write();
    await world.sleep(due - world.now);
    run.note('comparison');
    await world.sleep(last + 3 * DELAY.perRank - world.now);
    const errors = starts.map((time, at) => Math.floor(Math.abs(time - (at ? last : due)) / DELAY.tolerance));
    run.expect(
      'the errors in the times of comparisons',
      errors,
      Array(Number(isCompared) + Number(isRepeated)).fill(0),
    );
    if (isCompared) pausedUntil = (starts.at(-1) as number) + pause;
    starts.length = 0;
    for (const replica of group.all) replica.snapshot();
  }
  await group.stop();
}

/** Returns the lowest rank among the replicas that have changed. */
function change(run: Run, group: Replicas<State>, event: string): number {
  const rank = event.endsWith('restore') ? run.choose('replica', group.all.length) : 0;
  for (const replica of event.endsWith('restore') ? group.all.slice(rank, rank + 1) : group.all) {
    replica.state.padding = '.'.repeat(event.startsWith('large') ? 4 << 20 : 0);
    if (event.endsWith('restore')) replica.restore(replica.running.copy().state);
    else replica.snapshot();
    replica.state.padding = '';
  }
  if (event === 'keep-alive') group.commit({ kind: 'keep-session', session: 1 });
  else if (!event.endsWith('restore')) group.write();
  return rank;
}

/** Many coordinators use one replica, repeat their requests and disappear. */
export async function coordinatorsEpisode(run: Run, system: System): Promise<void> {
  const [{ world }, probe, format] = [run, new Probe(), run.deal('shared format', ['items', 'incremental'])];
  const group = new Replicas(run, system, [machineOf(format, probe)]);
  const [replica, known] = [group.all[0] as Replica<State>, new Map<string, { usedAt: number; reply: string }>()];
  const working = () => [...known.values()].filter(({ reply }) => reply === 'working');
  const ask = (kind: string, id: string): void => {
    const digest = known.get(id);
    if (digest) Object.assign(digest, { usedAt: world.now, reply: digest.reply.replace('working', 'digest') });
    run.expect(kind, (replica.checks.answer({ kind, id }) as { kind: string }).kind, digest?.reply ?? 'digest-failed');
  };
  const expect = (id: string): void => {
    if (!known.has(id)) known.set(id, { usedAt: 0, reply: 'digest-waiting' });
    if (known.size > DIGESTS.max) known.delete(known.keys().next().value as string);
    ask('digest-expect', id);
  };
  const mark = (id: string): void => {
    const digest = known.get(id);
    group.commit({ kind: 'keep-session', session: 0, marker: id });
    if (digest?.reply !== 'digest-waiting') return;
    if (format === 'incremental') for (const other of working()) other.reply = 'digest-failed';
    digest.reply = 'working';
  };
  const end = (id: string): void => {
    const verdict = { index: 1, differsFrom: known.delete(id) ? [] : ['other'], hasMajority: true };
    replica.checks.answer({ kind: 'digest-end', id, verdict });
    run.expect('the effects of a late verdict', takeLogs(run, /replica differs/), 0);
  };
  await group.start();
  for (let round = 0; round < 10; round++) {
    run.note('coordinators');
    run.several(30, () => {
      const operations = [expect, expect, expect, mark, mark, end, (id: string) => ask('digest-continue', id)];
      run.pick('request', operations)(`${run.choose('coordinator', DIGESTS.max + 3)}`);
      if (format === 'incremental') run.expect('the open digests', probe.open, working().length);
    });
    if (run.oneIn(5, 'restore')) {
      const data = replica.snapshot();
      replica.execute({ kind: 'snapshot', goesOn: false });
      replica.restore(data);
      known.clear();
    }
    await world.sleep(0.6 * DIGESTS.lifetime);
    for (const [id, { usedAt }] of known) if (world.now - usedAt > DIGESTS.lifetime) known.delete(id);
  }
  await group.stop();
}
