import { defineTopic } from 'troupe';
import { describe, expect, it } from 'vitest';
import { Member, NEWS, type News, SlowStarter } from './fixtures/member.ts';
import { onEveryHost } from './hosts.ts';

onEveryHost('topics', {}, (stage) => {
  const subscriber = async (id: string, node: string) => {
    const member = await stage.system.spawn(Member, id, { node });
    await member.ask.subscribe();
    return member;
  };

  describe('a published payload', () => {
    it('reaches every subscriber on every node as a separate copy', async () => {
      const members = [
        await subscriber('a', stage.here),
        await subscriber('b', stage.there),
        await subscriber('c', 'main'),
      ];
      const heard: News[] = [];
      const end = stage.system.subscribe(NEWS, (news) => heard.push(news));
      members[1]?.tell.publish('from an actor');
      stage.system.publish(NEWS, { title: 'from outside' });
      for (const member of members) await stage.until(async () => (await member.ask.handled()).length === 2);
      await stage.until(() => heard.length === 2);
      expect(heard.map(({ title }) => title).sort()).toEqual(['from an actor', 'from outside']);
      for (const member of members)
        expect((await member.ask.handled()).sort()).toEqual(['from an actor', 'from outside']);
      end();
      for (const member of members) await stage.system.stop(member);
    });

    it('keeps its order for each publisher', async () => {
      const [from, to] = [await subscriber('a', stage.here), await subscriber('b', stage.there)];
      from.tell.publishMany(300);
      await stage.until(async () => (await to.ask.handled()).length === 300);
      expect(await to.ask.handled()).toEqual(Array.from({ length: 300 }, (_, n) => `${n}`));
      for (const member of [from, to]) await stage.system.stop(member);
    });

    it('from a listener follows the payload that triggered it, on every node', async () => {
      const to = await subscriber('a', stage.there);
      const end = stage.system.subscribe(NEWS, ({ title }) => {
        if (title === 'cause') stage.system.publish(NEWS, { title: 'effect' });
      });
      stage.system.publish(NEWS, { title: 'cause' });
      await stage.until(async () => (await to.ask.handled()).length === 2);
      expect(await to.ask.handled()).toEqual(['cause', 'effect']);
      end();
      await stage.system.stop(to);
    });

    it.each(['an actor', 'the application'])('from %s survives a flood that fills a mailbox', async (publisher) => {
      const count = 60_000;
      const from = await stage.system.spawn(Member, 'a', { node: stage.here });
      const to = await stage.system.spawn(Member, 'b', { node: stage.there, mailbox: { capacity: 64 } });
      await to.ask.subscribe();
      const heard: string[] = [];
      using _ = stage.system.subscribe(NEWS, ({ title }) => heard.push(title));
      const before = [stage.count('deadLetters'), stage.count('repliesDropped')];
      to.tell.slowly(100);
      if (publisher === 'an actor') from.tell.publishMany(count);
      else
        for (let n = 0; n < count; n++) {
          // As with tells, only a mailbox on the publisher's own thread has no buffer in front of it.
          if (!stage.isThreaded) await stage.system.room(NEWS);
          stage.system.publish(NEWS, { title: `${n}` });
        }
      const handled = async () => to.room().then(() => to.ask.handled());
      await stage.until(async () => heard.length === count && (await handled()).length === count);
      for (const titles of [heard, await handled()]) expect(titles.findIndex((title, n) => title !== `${n}`)).toBe(-1);
      expect([stage.count('deadLetters'), stage.count('repliesDropped')]).toEqual(before);
      for (const member of [from, to]) await stage.system.stop(member);
    });

    it('is rejected as a whole outside an actor, if a mailbox on the same node is full', async () => {
      const other = await subscriber('a', stage.there);
      const full = await stage.system.spawn(Member, 'b', { node: 'main', mailbox: { capacity: 2 } });
      await full.ask.subscribe();
      for (const title of ['first', 'second']) stage.system.publish(NEWS, { title });
      expect(() => stage.system.publish(NEWS, { title: 'rejected' })).toThrow(
        expect.objectContaining({
          code: 'TROUPE_MAILBOX_FULL',
          data: { topic: 'news', payload: { title: 'rejected' } },
        }),
      );
      await stage.system.room(NEWS);
      stage.system.publish(NEWS, { title: 'last' });
      for (const member of [other, full]) {
        await member.room();
        expect(await member.ask.handled()).toEqual(['first', 'second', 'last']);
        await stage.system.stop(member);
      }
    });

    it.runIf(stage.isThreaded)('reaches a slow starter as soon as its spawn has resolved', async () => {
      const topic = defineTopic<number>('for a slow starter');
      const words = new Int32Array(new SharedArrayBuffer(8));
      const spawned = stage.system.spawn(SlowStarter, { topic: topic.name, words }, { node: stage.there });
      await stage.until(() => Atomics.load(words, 0) === 1);
      Atomics.store(words, 1, 1);
      Atomics.notify(words, 1);
      const starter = await spawned;
      stage.system.publish(topic, 1);
      expect(await starter.ask.taken()).toEqual([1]);
      await stage.system.stop(starter);
    });

    it('is not buffered for nodes that have no subscriber', () => {
      const topic = defineTopic<string>('on the main node only');
      const payload = 'x'.repeat(2 ** 20);
      let heard = 0;
      using _ = stage.system.subscribe(topic, () => heard++);
      for (let n = 0; n < 200; n++) stage.system.publish(topic, payload);
      expect(heard).toBe(200);
    });

    it('does not reach actors that have unsubscribed or stopped, and produces no dead letters for them', async () => {
      const [gone, stopped, stays] = [
        await subscriber('a', stage.there),
        await subscriber('b', stage.there),
        await subscriber('c', stage.there),
      ];
      await gone.ask.unsubscribe();
      await stage.system.stop(stopped);
      const before = stage.count('deadLetters');
      stage.system.publish(NEWS, { title: 'late' });
      await stage.until(async () => (await stays.ask.handled()).length === 1);
      expect(await gone.ask.handled()).toEqual([]);
      expect(stage.count('deadLetters')).toBe(before);
      await stage.system.stop(stays);
    });

    it('reaches a subscriber once, however often it subscribed, even after a restart', async () => {
      const member = await subscriber('a', stage.there);
      await member.ask.subscribe();
      member.tell.crash();
      await member.ask.id();
      stage.system.publish(NEWS, { title: 'once' });
      await stage.until(async () => (await member.ask.handled()).length > 0);
      expect(await member.ask.handled()).toEqual(['once']);
      await stage.system.stop(member);
    });

    it('that cannot be sent is rejected by publish', () => {
      expect(() => stage.system.publish(NEWS, { title: (() => {}) as never })).toThrow(
        expect.objectContaining({ code: 'TROUPE_VALUE_REFUSED' }),
      );
    });
  });

  it('a listener that throws does not affect other listeners', async () => {
    const heard: string[] = [];
    const ends = [
      stage.system.subscribe(NEWS, () => {
        throw new Error('listener');
      }),
      stage.system.subscribe(NEWS, ({ title }) => heard.push(title)),
    ];
    stage.system.publish(NEWS, { title: 'on' });
    await stage.until(() => heard.length === 1);
    for (const end of ends) end();
  });

  it('an invalid topic name or an unknown message kind is rejected', async () => {
    expect(() => defineTopic('')).toThrow(expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }));
    const member = await stage.system.spawn(Member, 'a', { node: stage.there });
    await expect(member.ask.subscribeWrongly()).rejects.toMatchObject({ code: 'TROUPE_UNKNOWN_HANDLER' });
  });
});
