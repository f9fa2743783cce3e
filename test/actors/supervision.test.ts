import type { SystemEvent } from 'troupe';
import { describe, expect, it } from 'vitest';
import { Careless } from './fixtures/careless.ts';
import { House, Reborn } from './fixtures/reborn.ts';
import { Any, Family, Leaf, type LeafRef, OneForAll, OneForOne, RestForOne, Strict } from './fixtures/tree.ts';
import { onEveryHost } from './hosts.ts';

/**
 * The children run on a different node from their supervisor. They share one node, because only messages from one node
 * are ordered.
 */
onEveryHost('supervision', { supervision: { intensity: 1_000 } }, (stage) => {
  const top = (definition: typeof OneForOne) =>
    stage.system.spawn(definition, stage.journal, { node: stage.here, restart: 'temporary' });
  const start = async (supervisor: Awaited<ReturnType<typeof top>>, ids: string) => {
    const leaves: LeafRef[] = [];
    for (const id of ids) leaves.push(await supervisor.ask.start({ id, node: stage.there }));
    await stage.lines(ids.length);
    await stage.journal.ask.clear();
    return leaves;
  };
  /**
   * Returns the children's lines in order, and separately the supervisor's, which comes from another node and is not
   * ordered with them.
   */
  const ends = async (count: number): Promise<[children: string[], top: string | undefined]> => {
    const lines = await stage.lines(count);
    const isTop = (line: string) => line.startsWith('top');
    return [lines.filter((line) => !isTop(line)), lines.find(isTop)];
  };

  describe('a child that fails', () => {
    it('is restarted alone under one-for-one, with a fresh state, the same ref and its mailbox', async () => {
      const leaves = await start(await top(OneForOne), 'abc');
      const b = leaves[1] as LeafRef;
      expect(await b.ask.serve()).toBe(1);
      b.tell.crash();
      expect(await Promise.all([b.ask.serve(), b.ask.serve()])).toEqual([1, 2]);
      expect(await stage.lines(3)).toEqual(['b stops: error', 'b starts', 'b is back after: b crashed']);
    });

    it('under one-for-all has its siblings stopped in reverse order, and all started in order', async () => {
      const [a] = await start(await top(OneForAll), 'abc');
      a?.tell.crash();
      const said = await stage.lines(9);
      expect(said.filter((line) => line.includes('stops'))).toEqual([
        'a stops: error',
        'c stops: shutdown',
        'b stops: shutdown',
      ]);
      expect(said.filter((line) => line.endsWith('starts'))).toEqual(['a starts', 'b starts', 'c starts']);
    });

    it('under one-for-all waits for all siblings to stop before any starts, however long one takes', async () => {
      const [a, b] = await start(await top(OneForAll), 'ab');
      b?.tell.linger();
      await stage.lines(1);
      a?.tell.crash();
      const said = await stage.lines(7);
      expect(said.filter((line) => !line.includes('back'))).toEqual([
        'b lingers',
        'a stops: error',
        'b stops: shutdown',
        'a starts',
        'b starts',
      ]);
    });

    it('under rest-for-one is restarted with the children started after it', async () => {
      const leaves = await start(await top(RestForOne), 'abcd');
      leaves[1]?.tell.crash();
      const said = await stage.lines(9);
      expect(said.filter((line) => line.includes('stops'))).toEqual([
        'b stops: error',
        'd stops: shutdown',
        'c stops: shutdown',
      ]);
      expect(said.filter((line) => line.endsWith('starts'))).toEqual(['b starts', 'c starts', 'd starts']);
      expect(await leaves[0]?.ask.serve()).toBe(1);
    });

    it('has a concurrently spawned sibling either restarted with it or started after it', async () => {
      for (const definition of [OneForAll, RestForOne]) {
        const supervisor = await top(definition);
        for (let time = 0; time < 4; time++) {
          const [elder] = await start(supervisor, 'a');
          const spawned = supervisor.ask.start({ id: 'b', node: stage.there });
          elder?.tell.crash();
          const b = await spawned;
          await stage.until(async () => (await stage.journal.ask.lines()).includes('a is back after: a crashed'));
          expect(await b.ask.serve()).toBe(1);
          const said = await stage.journal.ask.lines();
          expect(said.lastIndexOf('b starts'), said.join(', ')).toBeGreaterThan(said.lastIndexOf('a starts'));
          for (const child of [b, elder as LeafRef]) await stage.system.stop(child);
          await stage.journal.ask.clear();
        }
        await stage.system.stop(supervisor);
        await stage.journal.ask.clear();
      }
    });

    it('more often than the intensity allows fails the supervisor, which stops its other children', async () => {
      const strict = await top(Strict);
      const [a] = await start(strict, 'abc');
      a?.tell.crash();
      await stage.lines(3);
      await stage.journal.ask.clear();
      a?.tell.crash();
      expect(await ends(4)).toEqual([['a stops: error', 'c stops: shutdown', 'b stops: shutdown'], 'top stops: error']);
      await stage.until(() => stage.events.some(isEscalation));
      await expect(strict.ask.count()).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
      for (const leaf of [a]) await expect(leaf?.ask.serve()).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
    });

    it('is reported in events, with the error, the handler and the restart', async () => {
      const [a] = await start(await top(OneForOne), 'a');
      a?.tell.crash();
      await stage.until(() => stage.events.some(({ type }) => type === 'restarted'));
      const failed = stage.events.find((event) => event.type === 'failed');
      expect(failed).toMatchObject({ in: 'crash', error: { message: 'a crashed' }, node: stage.there });
      // Compare by identity, because a deep comparison of refs is slow.
      expect(failed?.actor).toBe(a);
    });
  });

  describe('a child that stops itself', () => {
    it('is removed if it is transient, and restarted if it is permanent', async () => {
      const supervisor = await top(OneForOne);
      const transient = await supervisor.ask.start({ id: 't', node: stage.there, options: { restart: 'transient' } });
      transient.tell.end();
      await stage.until(async () => (await supervisor.ask.count()) === 0);
      const [permanent] = await start(supervisor, 'p');
      permanent?.tell.end();
      expect(await stage.lines(3)).toEqual(['p stops: normal', 'p starts', 'p is back after: nothing']);
    });

    it('and is significant shuts its supervisor down', async () => {
      const supervisor = await top(Any);
      const options = { restart: 'transient', significant: true } as const;
      await supervisor.ask.start({ id: 'a', node: stage.there });
      const significant = await supervisor.ask.start({ id: 's', node: stage.there, options });
      await stage.lines(2);
      await stage.journal.ask.clear();
      significant.tell.end();
      expect(await ends(3)).toEqual([['s stops: normal', 'a stops: shutdown'], 'top stops: shutdown']);
      await stage.until(() => stage.events.some(({ type }) => type === 'auto-shutdown'));
      expect(stage.events.filter(({ type }) => type === 'auto-shutdown')).toMatchObject([
        { actor: supervisor, child: significant, reason: { kind: 'normal' } },
      ]);
    });

    it('and is significant aborts a waiting handler of its supervisor', async () => {
      const supervisor = await stage.system.spawn(Any, stage.journal, { node: stage.here, shutdown: 'infinity' });
      const options = { restart: 'transient', significant: true } as const;
      const significant = await supervisor.ask.start({ id: 's', node: stage.there, options });
      const waits = supervisor.ask.wait().catch(({ code }) => code);
      await stage.lines(2);
      significant.tell.end();
      expect(await waits).toBe('TROUPE_STOPPED');
      expect(await stage.lines(4)).toContain('top stops: shutdown');
    });
  });

  describe('stopping', () => {
    it('a supervisor first stops its children in reverse start order', async () => {
      const supervisor = await top(OneForOne);
      await start(supervisor, 'abcd');
      await stage.system.stop(supervisor);
      expect(await ends(5)).toEqual([[...'dcba'].map((id) => `${id} stops: shutdown`), 'top stops: shutdown']);
    });

    it('a child explicitly is final', async () => {
      const supervisor = await top(OneForAll);
      const [a] = await start(supervisor, 'ab');
      if (a !== undefined) await stage.system.stop(a);
      await stage.until(async () => (await supervisor.ask.count()) === 1);
      expect(await stage.journal.ask.lines()).toEqual(['a stops: shutdown']);
    });

    it('a hung child takes exactly its shutdown time, and is reported as revoked', async () => {
      const supervisor = await top(OneForOne);
      const leaf = await supervisor.ask.start({ id: 'h', node: stage.there, options: { shutdown: 50 } });
      const lost = expect(leaf.ask.hang()).rejects.toMatchObject({ code: 'TROUPE_ASK_LOST' });
      await stage.lines(2);
      await stage.system.stop(supervisor, { discard: true });
      await lost;
      await stage.until(() => stage.events.some(({ type }) => type === 'revoked'));
    });
  });

  it('a child that an incarnation spawned without awaiting is not inherited by the next incarnation', async () => {
    for (const name of [undefined, 'left behind']) {
      const careless = await stage.system.spawn(Careless, undefined, { node: stage.here });
      const [spawned, stopped] = [stage.count('spawned'), stage.count('stopped')];
      const options = name === undefined ? { node: stage.there } : { node: stage.there, name };
      for (let time = 1; time <= 3; time++) {
        await expect(careless.ask.leaveChild(options)).rejects.toMatchObject({ message: 'crashed' });
        await stage.until(async () => (await careless.ask.children()) === 0);
      }
      // Every actor that started has also stopped.
      await stage.until(() => stage.count('spawned') - spawned === stage.count('stopped') - stopped);
      if (name !== undefined) expect(await stage.system.whereis(name)).toBeUndefined();
    }
  });

  describe('a restarted actor', () => {
    const alive = () => stage.count('spawned') - stage.count('stopped');

    it('that fails in its restarted hook leaves nothing that the hook started', async () => {
      const before = alive();
      const house = await stage.system.spawn(House, undefined, { node: stage.here, restart: 'temporary' });
      const order = { journal: stage.journal, deed: 'fail' } as const;
      (await house.ask.bear({ order, node: stage.there })).tell.crash();
      await stage.until(() => stage.events.some(isEscalation));
      await stage.until(() => alive() === before);
    });

    it('handles messages only after its restarted hook has settled', async () => {
      const order = { journal: stage.journal, deed: 'rest' } as const;
      const reborn = await stage.system.spawn(Reborn, order, { node: stage.there });
      reborn.tell.crash();
      expect(await reborn.ask.isRested()).toBe(true);
    });

    it('can stop itself immediately', async () => {
      const order = { journal: stage.journal, deed: 'stop' } as const;
      const reborn = await stage.system.spawn(Reborn, order, { node: stage.there });
      const before = alive();
      reborn.tell.crash();
      await stage.until(() => alive() === before - 1);
      await expect(reborn.ask.isRested()).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
    });

    it('that links to a stopped actor fails', async () => {
      const house = await stage.system.spawn(House, undefined, { node: stage.here, restart: 'temporary' });
      const gone = await stage.system.spawn(House, undefined, { node: stage.there });
      await stage.system.stop(gone);
      const order = { journal: stage.journal, deed: 'link', to: gone } as const;
      (await house.ask.bear({ order, node: stage.there })).tell.crash();
      await stage.until(() => stage.events.some(isEscalation));
      // These events come from another node.
      const ends = () => stage.events.filter((event) => event.type === 'failed' && event.in === 'link').length;
      await stage.until(() => ends() === 3);
    });
  });

  it('a restarted hook that throws (even undefined) or rejects is another failure, and the actor restarts again', async () => {
    const careless = await stage.system.spawn(Careless, undefined, { node: stage.there });
    for (let time = 0; time < 2; time++) {
      await expect(careless.ask.crash()).rejects.toMatchObject({ message: 'crashed' });
      expect(await careless.ask.ping()).toBe('pong');
    }
    expect(stage.events.filter(({ type }) => type === 'node-down')).toEqual([]);
  });

  it('children spawned in the started hook are recreated after the supervisor restarts', async () => {
    const family = await stage.system.spawn(Family, { journal: stage.journal, node: stage.there });
    expect(await family.ask.serve()).toEqual([1, 1]);
    expect(await family.ask.serve()).toEqual([2, 2]);
    family.tell.crash();
    expect(await family.ask.serve()).toEqual([1, 1]);
    await stage.system.stop(family);
  });

  it('a failed start rejects the spawn with the cause', async () => {
    await expect(
      stage.system.spawn(Leaf, { id: 'x', journal: 5 as never }, { node: stage.there }),
    ).rejects.toMatchObject({ code: 'TROUPE_INIT_FAILED', cause: { name: 'TypeError' } });
  });
});

const isEscalation = (event: SystemEvent): boolean =>
  event.type === 'failed' &&
  event.in === 'supervision' &&
  (event.error as { code?: string }).code === 'TROUPE_RESTART_INTENSITY';
