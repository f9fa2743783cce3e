import { defineActor, Refusal } from 'troupe';
import { describe, expect, it } from 'vitest';
import { collect } from '../collect.ts';
import { Cart, NotFound, OtherNotFound, Shop, SoldOut, TestingCart, UnstartableCart } from './fixtures/onlooker.ts';
import { onEveryHost } from './hosts.ts';

onEveryHost('errors that do not restart an actor', {}, (stage) => {
  const spawn = async (definition: typeof Cart) => {
    const cart = await stage.system.spawn(definition, undefined, { node: stage.there });
    await cart.ask.add();
    return cart;
  };

  it('a reply or stream item that cannot be sent rejects the call and keeps the state', async () => {
    const cart = await spawn(Cart);
    const refused = { code: 'TROUPE_VALUE_REFUSED', message: expect.stringContaining('callback') };
    await expect(cart.ask.unsendable()).rejects.toMatchObject(refused);
    await expect(cart.ask.unsendableLater()).rejects.toMatchObject(refused);
    await expect(cart.ask.unreadable()).rejects.toThrow('broken');
    await expect(cart.stream.unsendableItem().next()).rejects.toMatchObject(refused);
    expect(await cart.ask.add()).toBe(2);
  });

  it('an error of a listed class arrives as an instance of that class', async () => {
    const shop = await stage.system.spawn(Shop, undefined, { node: stage.there });
    const classesOf = (error: unknown) =>
      [NotFound, OtherNotFound, SoldOut, Refusal].filter((type) => error instanceof type);
    expect(await shop.ask.raise('NotFound').catch(classesOf)).toEqual([NotFound]);
    expect(await shop.ask.raise('OtherNotFound').catch(classesOf)).toEqual([OtherNotFound]);
    expect(await shop.ask.raise('SoldOut').catch(classesOf)).toEqual([SoldOut, Refusal]);
    expect(await shop.ask.raise('Discontinued').catch(classesOf)).toEqual([NotFound]);
    expect(await shop.ask.raise('Discontinued').catch((error) => error.constructor.name)).toBe('Discontinued');
    expect(await shop.ask.raise('SoldOut').catch(({ item }) => item)).toBe('tea');
    expect(classesOf((await shop.ask.describe()).cause)).toEqual([NotFound]);
    expect(await collect((await spawn(Cart)).stream.missingItem()).catch(classesOf)).toEqual([NotFound]);
  });

  describe.each([Cart, TestingCart])('with the rejects option of $name', (definition) => {
    it('a matching error rejects the ask or stream and keeps the state', async () => {
      const cart = await spawn(definition);
      const notFound = { name: 'NotFound', message: 'no such item' };
      await expect(cart.ask.missing()).rejects.toMatchObject(notFound);
      await expect(cart.ask.missingLater()).rejects.toMatchObject(notFound);
      await expect(collect(cart.stream.missingItem())).rejects.toMatchObject(notFound);
      expect(await cart.ask.add()).toBe(2);
    });

    it('a matching error from a tell is logged', async () => {
      const cart = await spawn(definition);
      cart.tell.missing();
      expect(await cart.ask.add()).toBe(2);
      await stage.until(() => stage.warnings.includes('an actor rejected a message'));
    });

    it('another error restarts the actor', async () => {
      const cart = await spawn(definition);
      await expect(cart.ask.broken()).rejects.toThrow('a bug');
      expect(await cart.ask.add()).toBe(1);
    });
  });

  it('a matching error from the started hook is a failure', async () => {
    await stage.system.spawn(UnstartableCart, undefined, { node: stage.there, restart: 'temporary' });
    await stage.until(() => stage.events.some((event) => event.type === 'failed' && event.in === 'hooks.started'));
  });
});

it.each([
  [NotFound, 'the class NotFound without an array'],
  [['NotFound'], 'an array that contains'],
  [[() => true], 'an array that contains'],
  [async () => true, 'an async function'],
  [true, 'true'],
])('an invalid rejects option is reported (%#)', (rejects, got) => {
  expect(() => defineActor(import.meta, 'Invalid', { init: () => ({}), on: {}, rejects: rejects as never })).toThrow(
    expect.objectContaining({ code: 'TROUPE_DEFINITION_INVALID', message: expect.stringContaining(`got ${got}`) }),
  );
});
