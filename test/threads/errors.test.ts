import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { defineActor, move, type System } from 'troupe';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Member, NEWS } from '../actors/fixtures/member.ts';
import { Failing } from './fixtures/modules/failing.ts';
import { Mapped } from './fixtures/modules/mapped.js';
import { Plain } from './fixtures/modules/plain.js';
import { Victim } from './fixtures/victims.ts';
import { type Running, running, settled } from './running.ts';

let run: Running;
let system: System;
beforeAll(async () => {
  run = await running({ nodes: 2 });
  ({ system } = run);
});
afterAll(async () => {
  await run[Symbol.asyncDispose]();
});

const moduleUrl = (name: string): string => new URL(`./fixtures/modules/${name}`, import.meta.url).href;
/** Creates a local stand-in for a definition in a module that only the nodes load. */
const define = (url: string, name: string) =>
  defineActor({ url }, name, { init: () => ({}), on: { ping: () => 'pong' } });

describe('spawning from a module that a node cannot use fails with a typed error:', () => {
  const failure = async (url: string, name: string) =>
    system.spawn(define(url, name), undefined, { node: 'n1' }).then(
      () => undefined,
      (error) => error,
    );

  it('a module that does not exist', async () => {
    const error = await failure(moduleUrl('missing.ts'), 'Thing');
    expect(error).toMatchObject({ code: 'TROUPE_MODULE_LOAD', data: { node: 'n1', url: moduleUrl('missing.ts') } });
    expect(error.cause).toMatchObject({ code: 'ERR_MODULE_NOT_FOUND' });
  });

  it('a module that throws', async () => {
    const error = await failure(moduleUrl('throws.ts'), 'Thing');
    expect(error).toMatchObject({ code: 'TROUPE_MODULE_LOAD' });
    expect(error.cause).toBeInstanceOf(RangeError);
    expect(error.cause.stack).toContain('throws.ts:1');
  });

  it('a module that throws after defining the actor, on every attempt', async () => {
    const Thing = define(moduleUrl('throws-late.ts'), 'Thing');
    for (let time = 1; time <= 2; time++)
      await expect(system.spawn(Thing, undefined, { node: 'n1' })).rejects.toMatchObject({
        code: 'TROUPE_MODULE_LOAD',
        cause: { message: 'thrown after a definition' },
      });
  });

  const Thing = define(moduleUrl('slow-below.ts'), 'Thing');

  it('but not a module that loads while another one creates a system', async () => {
    const innocent = system.spawn(Thing, undefined, { node: 'n2' });
    const Wrong = define(moduleUrl('system-awaited.ts'), 'Wrong');
    await expect(system.spawn(Wrong, undefined, { node: 'n2' })).rejects.toMatchObject({
      code: 'TROUPE_SYSTEM_IN_NODE',
    });
    expect(await (await innocent).ask.ping()).toBe('pong');
  });

  it('and not a module that is still loading, for which all spawns wait', async () => {
    const first = system.spawn(Thing, undefined, { node: 'n1' });
    await new Promise((resolve) => setTimeout(resolve, 150));
    const second = await system.spawn(Thing, undefined, { node: 'n1' });
    expect([await second.ask.ping(), await (await first).ask.ping()]).toEqual(['pong', 'pong']);
  });

  it('a module that does not define the actor', async () => {
    expect(await failure(moduleUrl('empty.ts'), 'Thing')).toMatchObject({
      code: 'TROUPE_DEFINITION_MISSING',
      data: { name: 'Thing', node: 'n1' },
    });
  });

  it('a module that defines the actor twice, on every attempt', async () => {
    expect(await failure(moduleUrl('twice.ts'), 'Twice')).toMatchObject({ code: 'TROUPE_DEFINITION_DUPLICATE' });
    expect(await failure(moduleUrl('twice.ts'), 'Other')).toMatchObject({ code: 'TROUPE_DEFINITION_DUPLICATE' });
  });

  for (const name of ['system-awaited.ts', 'system-in-main.ts']) {
    it(`a module that creates a system on import (${name}), and the node keeps running`, async () => {
      const first = await failure(moduleUrl(name), 'Thing');
      expect(first).toMatchObject({ code: 'TROUPE_SYSTEM_IN_NODE', data: { url: moduleUrl(name), node: 'n1' } });
      expect(first.message).toMatch(/separate module/);
      expect(await failure(moduleUrl(name), 'Thing2')).toMatchObject({ code: 'TROUPE_SYSTEM_IN_NODE' });
      expect(run.events.some(({ type }) => type === 'node-down')).toBe(false);
    });
  }
});

describe('across threads', () => {
  it('modules can be TypeScript or JavaScript', async () => {
    const plain = await system.spawn(Plain, 'hello', { node: 'n1' });
    expect(await plain.ask.greet('world')).toBe('hello, world');
  });

  it('an error keeps class, message, properties, cause and stack, and shows both sides of the ask', async () => {
    const failing = await system.spawn(Failing, undefined, { node: 'n1', name: 'failing' });
    const error = await failing.ask.pay(5).catch((thrown) => thrown);
    expect(error).toBeInstanceOf(RangeError);
    expect(error.constructor.name).toBe('PaymentError');
    expect(error).toMatchObject({ message: "can't pay 5", code: 'E_PAYMENT', amount: 5 });
    expect(error.cause).toBeInstanceOf(TypeError);
    expect(error.cause.message).toBe('no money');
    // The stack has the line number of the original source, however the thread compiled it.
    const source = readFileSync(fileURLToPath(moduleUrl('failing.ts')), 'utf8').split('\n');
    const line = source.findIndex((text) => text.includes('throw new PaymentError')) + 1;
    expect(error.stack).toContain(`failing.ts:${line}`);
    expect(error.stack).toContain("in answer to 'pay', asked of n1/failing by main");
  });

  it('the stack of compiled code is source-mapped', async () => {
    const mapped = await system.spawn(Mapped, undefined, { node: 'n1' });
    const error = await mapped.ask.fail().catch((thrown: Error) => thrown);
    expect(error.stack).toMatch(/original\.ts:18/);
  });

  it('a Refusal arrives as a Refusal, and the actor keeps running', async () => {
    const failing = await system.spawn(Failing, undefined, { node: 'n1' });
    const error = await failing.ask.refuse().catch((thrown) => thrown);
    expect(error).toMatchObject({ code: 'TROUPE_REFUSED', message: 'not today', data: { until: 'tomorrow' } });
    expect(await failing.ask.length('abc')).toBe(3);
  });

  it('a thrown non-error arrives unchanged, and an error that cannot be encoded arrives without its unsendable fields', async () => {
    const failing = await system.spawn(Failing, undefined, { node: 'n1', restart: 'permanent' });
    expect(await failing.ask.throwText().catch((thrown) => thrown)).toBe('a text');
    const bare = await failing.ask.throwUnsendable().catch((thrown) => thrown);
    expect(bare).toBeInstanceOf(Error);
    expect(bare.message).toContain('with a function');
    expect(bare.unsent).toMatch(/\.helper, got a function/);
    expect(bare.cause).toMatchObject({ name: 'TypeError', message: 'why' });
  });

  it('a moved buffer is detached at the sender and arrives intact', async () => {
    const failing = await system.spawn(Failing, undefined, { node: 'n2' });
    const buffer = new ArrayBuffer(1_000_000);
    new Uint8Array(buffer)[0] = 42;
    expect(await failing.ask.bytes(move(buffer))).toEqual([1_000_000, 42]);
    expect(buffer.detached).toBe(true);
    const copied = new ArrayBuffer(8);
    expect(await failing.ask.bytes(copied)).toEqual([8, 0]);
    expect(copied.detached).toBe(false);
  });

  it('large and small messages keep their order, and so do large answers', async () => {
    const failing = await system.spawn(Failing, undefined, { node: 'n1' });
    const lengths = Array.from({ length: 200 }, (_, i) => (i % 7 === 3 ? 300_000 + i : i));
    const answers: number[] = [];
    await Promise.all(
      lengths.map((length) =>
        failing.ask.length('x'.repeat(length)).then((answer) => {
          answers.push(answer);
        }),
      ),
    );
    expect(answers).toEqual(lengths);
    expect((await failing.ask.large(2_000_000)).length).toBe(2_000_000);
  });

  it('a value of the maximum nesting depth can be received and sent on the smallest stack', async () => {
    const nest: readonly ((inner: unknown) => unknown)[] = [
      (inner) => ({ inner }),
      (inner) => Object.assign(Object.create(null), { inner }),
      (inner) => new Map([[inner, 1]]),
      (inner) => new Error('outer', { cause: inner }),
    ];
    for (const around of nest) {
      await using small = await running({ nodes: [{ name: 'n1', resourceLimits: { stackSizeMb: 1 } }] });
      const failing = await small.system.spawn(Failing, undefined, { node: 'n1' });
      let value: unknown = {};
      for (let depth = 1; depth < 500; depth++) value = around(value);
      expect(await settled(failing.ask.same(value as never))).toEqual(value);
    }
  });

  it('a value above the frame size limit is rejected at the sender', async () => {
    const victim = await system.spawn(Victim, undefined, { node: 'n1' });
    const text = 'x'.repeat(300 * 1024 * 1024);
    expect(await settled(victim.ask.add(text as never))).toMatch(/TROUPE_(FRAME_TOO_LARGE|VALUE_REFUSED)/);
    expect(await victim.ask.get()).toBe(0);
  });

  it('an oversized spawn is rejected even if it had to wait in the backlog', async () => {
    const victim = await system.spawn(Victim, undefined, { node: 'n1' });
    await (await system.spawn(Member, 'reader', { node: 'n1' })).ask.subscribe();
    victim.tell.wait(200);
    // Fill the lane synchronously, so that nothing drains before the spawn is queued.
    for (let i = 0; i < 5_000; i++) system.publish(NEWS, { title: 'x'.repeat(4_000) });
    const text = 'x'.repeat(300 * 1024 * 1024);
    expect(await settled(system.spawn(Victim, text as never, { node: 'n1' }))).toBe('TROUPE_VALUE_REFUSED');
  });
});
