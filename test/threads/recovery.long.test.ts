/** Tests messages to actors that their restarted node has not started again yet. */

import { describe, expect, it } from 'vitest';
import { Bounded } from '../actors/fixtures/bounded.ts';
import { Journal } from '../actors/fixtures/journal.ts';
import { Worker } from '../actors/fixtures/worker.ts';
import { until } from '../until.ts';
import { Early } from './fixtures/early.ts';
import { Foreman } from './fixtures/foreman.ts';
import { Confidant, Hesitant } from './fixtures/hesitant.ts';
import { Late } from './fixtures/late.ts';
import { Stuck } from './fixtures/stuck.ts';
import { Avenger } from './fixtures/victims.ts';
import { running, settled } from './running.ts';

async function stage(options: { readonly messages: number; readonly late?: 'permanent' | 'temporary' }) {
  const run = await running({ nodes: 2 });
  const { system } = run;
  const journal = await system.spawn(Journal, undefined, { node: 'main' });
  const late = await system.spawn(Late, undefined, { node: 'n1', restart: options.late ?? 'permanent' });
  const given = { late, journal, messages: options.messages };
  const early = await system.spawn(Early, given, { node: 'n1', restart: 'permanent' });
  const lines = () => journal.ask.lines();
  const sum = (name: 'deadLetters' | 'deadStopped' | 'blocked' | 'enqueued' | 'ended'): number =>
    [...system.counters().values()].reduce((total, counters) => total + counters[name], 0);
  await until(async () => (await lines()).includes(`heard ${options.messages}`));
  // Wait until idle, because messages that a killed node has not begun would become dead letters.
  await until(() => sum('enqueued') === sum('ended'));
  /** Kills the node, and waits until the early actor has restarted and logged `line` again. */
  const restarted = async (line: string): Promise<void> => {
    const already = (await lines()).filter((said) => said === line).length;
    await system.kill('n1');
    await system.whenUp('n1');
    await until(async () => (await lines()).filter((said) => said === line).length > already);
  };
  return { run, system, late, early, lines, sum, restarted };
}

describe('an actor that its restarted node has not started again yet', () => {
  it('receives the tells and asks from its own node in order, even more than its mailbox holds', async () => {
    const { run, late, sum, restarted } = await stage({ messages: 500 });
    await using _ = run;
    const name = await late.ask.ownName();
    const dead = sum('deadLetters');
    await restarted('heard 500');
    expect(await late.ask.heard()).toEqual(Array.from({ length: 500 }, (_, n) => n));
    expect(sum('deadLetters')).toBe(dead);
    expect([name, await late.ask.ownName()]).toEqual([`${late}`, `${late}`]);
  });

  it('receives any number of messages, because a sender that exceeds the buffer is paused', async () => {
    const { run, late, sum, restarted } = await stage({ messages: 6_000 });
    await using _ = run;
    const [dead, blocked] = [sum('deadLetters'), sum('blocked')];
    await restarted('heard 6000');
    expect(await late.ask.heard()).toHaveLength(6_000);
    expect(sum('deadLetters')).toBe(dead);
    expect(sum('blocked')).toBeGreaterThan(blocked);
  });

  it('receives them even if its first start fails after it has sent messages', async () => {
    await using run = await running({ nodes: 1 });
    const { system } = run;
    const journal = await system.spawn(Journal, undefined, { node: 'main' });
    const place = { node: 'n1', restart: 'permanent' } as const;
    await expect(system.spawn(Hesitant, journal, place)).rejects.toMatchObject({ code: 'TROUPE_INIT_FAILED' });
    const hesitant = await system.spawn(Hesitant, journal, place);
    const confidant = await system.spawn(Confidant, hesitant, place);
    expect(await confidant.ask.askFriend()).toEqual(['early']);
    await system.kill('n1');
    await system.whenUp('n1');
    expect(await confidant.ask.askFriend()).toEqual(['early']);
    expect(await hesitant.ask.heard()).toEqual(['early']);
  });

  it('and never will, turns tells into dead letters and fails asks', async () => {
    const { run, sum, restarted } = await stage({ messages: 20, late: 'temporary' });
    await using _ = run;
    const dead = sum('deadStopped');
    await restarted('TROUPE_DEAD_REF');
    expect(sum('deadStopped')).toBe(dead + 20);
  });

  it('can be monitored and linked from its own node', async () => {
    const { run, late, lines, sum, restarted } = await stage({ messages: 1 });
    await using _ = run;
    await restarted('heard 1');
    // The early actor sets its monitor and link after its ask.
    await until(() => sum('enqueued') === sum('ended'));
    await run.system.stop(late);
    await until(async () => (await lines()).filter((line) => /(down|exit): shutdown/.test(line)).length === 2);
    expect((await lines()).filter((line) => /down|exit/.test(line))).toHaveLength(2);
  });

  it('can be monitored and linked from another node', async () => {
    const { run, system, late, sum } = await stage({ messages: 1 });
    await using _ = run;
    const journal = await system.spawn(Journal, undefined, { node: 'main' });
    const watcher = await system.spawn(Early, { late, journal, messages: 0 }, { node: 'n2' });
    await until(async () => (await journal.ask.lines()).length === 2);
    // Wait for the monitor and link. If they were set after the restart, the kill would not trigger them.
    await until(() => sum('enqueued') === sum('ended'));
    await system.kill('n1');
    // The monitor and link fire when the node is killed.
    await until(async () => (await journal.ask.lines()).filter((line) => line.includes('killed')).length === 2);
    // Each node learns separately that another is up again.
    await watcher.ask.meet('n1');
    watcher.tell.watchNow();
    await until(async () => (await journal.ask.lines()).includes('watches'));
    expect(await late.ask.heard()).toEqual([0]);
    await system.stop(late);
    await until(async () => (await journal.ask.lines()).includes('down: shutdown'));
    await until(async () => (await journal.ask.lines()).includes('exit: shutdown'));
  });

  it('receives the tells and asks from other nodes in order', async () => {
    const { run, system, late } = await stage({ messages: 1 });
    await using _ = run;
    await system.kill('n1');
    await system.whenUp('n1');
    // The actor's module is still loading.
    for (let n = 1; n <= 6_000; n++) {
      if (n % 100 === 0) await late.room();
      late.tell.hear(`${n}`);
    }
    const heard = (await late.ask.heard()).filter((what) => typeof what === 'string');
    expect(heard).toEqual(Array.from({ length: 6_000 }, (_, n) => `${n + 1}`));
    // The first message knew only the actor's address, but `ctx.self` must still be complete.
    expect(await late.ask.hearOneself()).toBe('told');
  });

  it('and whose module never loads, blocks no other actor', async () => {
    await using run = await running({ nodes: 1 });
    const { system } = run;
    const prompt = await system.spawn(Journal, undefined, { node: 'n1', restart: 'permanent' });
    const stuck = await system.spawn(Stuck, undefined, { node: 'n1', restart: 'permanent' });
    expect(await stuck.ask.heard()).toBe(0);
    await system.kill('n1');
    await system.whenUp('n1');
    for (let n = 0; n < 200; n++) stuck.tell.hear();
    const answer = settled(stuck.ask.heard(undefined, { timeout: 600_000 }));
    prompt.tell.note('first');
    expect(await prompt.ask.lines()).toEqual(['first']);
    // The module loads in the next incarnation. The waiting messages, including the ask, are counted as lost.
    const down = run.event('node-down');
    await system.kill('n1');
    expect((await down).lost).toBe(201);
    expect(await answer).toBe('TROUPE_NODE_DOWN');
    await system.whenUp('n1');
    expect(await stuck.ask.heard()).toBe(0);
  });
});

describe('stopping an actor whose node is restarting', () => {
  it('is permanent if the node is still down', async () => {
    const { run, system, late } = await stage({ messages: 1 });
    await using _ = run;
    await system.kill('n1');
    await system.stop(late);
    await system.whenUp('n1');
    expect(await settled(late.ask.heard())).toBe('TROUPE_DEAD_REF');
  });

  it('waits for the actor to start if the node is up, and is also permanent', async () => {
    const { run, system, late } = await stage({ messages: 1 });
    await using _ = run;
    await system.kill('n1');
    await system.whenUp('n1');
    // The actor has not restarted yet, because its module is still loading.
    await system.stop(late);
    expect(await settled(late.ask.heard())).toBe('TROUPE_DEAD_REF');
  });

  it('is permanent if the stop itself crashed the node, so that the actor cannot crash it again', async () => {
    await using run = await running({ nodes: [{ name: 'n1', restarts: 2 }] });
    const avenger = await run.system.spawn(Avenger, undefined, { node: 'n1', restart: 'permanent' });
    await expect(run.system.stop(avenger)).rejects.toMatchObject({
      code: 'TROUPE_MESSAGES_DISCARDED',
      data: { node: 'n1' },
    });
    expect(run.events.filter(({ type }) => type === 'node-down')).toHaveLength(1);
    expect(await settled(avenger.ask.get())).toBe('TROUPE_DEAD_REF');
  });

  it('has no effect if the node rejected the request as busy, so the actor is restarted', {
    tags: 'full',
  }, async () => {
    await using run = await running({ nodes: 1 });
    const { system } = run;
    const [full, late] = await Promise.all([
      system.spawn(Bounded, undefined, { node: 'n1' }),
      system.spawn(Late, undefined, { node: 'n1', restart: 'permanent' }),
    ]);
    full.tell.busy(60_000);
    for (let n = 0; n < 4; n++) full.tell.block(n);
    const waiting = (): number => {
      const { enqueued = 0, begun = 0 } = system.counters().get('n1') ?? {};
      return enqueued - begun;
    };
    await until(() => waiting() === 4);
    // A node may have at most 65,536 open requests to another.
    const answers: unknown[] = [];
    const requests = Array.from({ length: 66_000 }, async () => answers.push(await settled(full.room())));
    await until(() => answers.length === 66_000 - 65_536);
    expect(await settled(system.stop(late))).toBe('TROUPE_NODE_BUSY');
    await system.kill('n1');
    await Promise.all(requests);
    await system.whenUp('n1');
    expect(await late.ask.heard()).toEqual([]);
  });

  it('completes when the system is stopped meanwhile', async () => {
    const { run, system, late } = await stage({ messages: 1 });
    await system.kill('n1');
    const up = settled(system.whenUp('n1'));
    const stopped = settled(system.stop(late));
    await run[Symbol.asyncDispose]();
    expect(await up).toBe('TROUPE_STOPPED');
    expect(await stopped).toBeUndefined();
    // The shutdown was deliberate, so no error is logged.
    expect(run.log.filter(({ level }) => level === 'error')).toEqual([]);
  });
});

it('a router on a restarted node omits the actors of that node that had stopped', async () => {
  await using run = await running({ nodes: 1 });
  const { system } = run;
  const [stays, stops] = [await system.spawn(Worker), await system.spawn(Worker)];
  const foreman = await system.spawn(Foreman, [stays, stops]);
  await system.stop(stops);
  await system.kill('n1');
  await system.whenUp('n1');
  await stays.ask.sum();
  await until(async () => (await foreman.ask.routees()) === 1);
});
