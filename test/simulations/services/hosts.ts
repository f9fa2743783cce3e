/** The timers and hooks of a client run exactly until they are cancelled, or until their owner ends. */
import { type Cancel, clientHost, Lifetime } from '@troupe/service-kit';
import { createSystem } from '@troupe/threads';
import { takeLogs } from '../episodes.ts';
import { codeOf, type Run } from '../model/run.ts';
import { HandleOwner, SETTLE, spawnOwner } from './handles.ts';

export async function hostEpisode(run: Run): Promise<void> {
  const system = await createSystem({ nodes: [{ name: 'n1' }] });
  const actor = run.deal('owned by an actor', [false, true]) ? await spawnOwner(system) : undefined;
  const [host, seen, active] = [clientHost(actor?.ctx ?? system), [] as string[], new Map<number, string>()];
  const subscriptions: Record<string, (notify: (value?: unknown) => Promise<void>) => Cancel> = {
    timer: (notify) => host.after(SETTLE / 2, notify),
    'node up': (notify) => host.onNodeUp(notify),
    'node removal': (notify) => host.beforeNodeRemoval(notify),
    shutdown: (notify) => host.beforeShutdown(notify),
    end: (notify) => host.onEnd(notify),
  };
  let hasEnded = false;
  /** Adds subscriptions, causes an event, and expects these arguments for each kind of subscription. */
  const expectAfter = async (event: () => unknown, values: Record<string, readonly string[]>): Promise<void> => {
    for (const [kind, subscribe] of [...Object.entries(subscriptions), ...Object.entries(subscriptions)]) {
      const id = run.nextId();
      const cancel = subscribe(async (value = '') => void seen.push(`${id} ${kind} ${value}`));
      if (!hasEnded && run.oneIn(2, 'cancelled')) cancel();
      else active.set(id, kind);
    }
    await event();
    await run.world.sleep(5 * SETTLE);
    const due = hasEnded ? { end: [''] } : values;
    const expected = [...active].flatMap(([id, kind]) => due[kind]?.map((value) => `${id} ${kind} ${value}`) ?? []);
    run.expect('the notifications', seen.splice(0).sort(), expected.sort());
    for (const [id, kind] of active) if (kind === 'timer' || 'end' in due) active.delete(id);
    hasEnded = 'end' in due;
    run.expect(
      'the host, and the timer of its endless sleep',
      [host.isEnded, host['timers'].size],
      [hasEnded, Number(!hasEnded)],
    );
  };
  const listeners = host['endListeners'].size;
  const lifetime = new Lifetime(host, 'short');
  await Promise.all([
    host.sleep(1),
    lifetime.untilDone((done) => host.soon(done)),
    host.onNodeUp(() => {})(),
    lifetime.close(),
  ]);
  run.expect('the listeners of finished work', host['endListeners'].size, listeners);
  const sleeping = host.sleep(1e9).catch(codeOf);
  const remote = await system.spawn(HandleOwner, null, { node: 'n1' });
  run.expect('another node', [host.isNodeUp(remote as never), host.processOf(remote as never)], [true, undefined]);
  await expectAfter(
    async () => {
      await system.kill('n1');
      run.expect('whether a killed node is up', host.isNodeUp(remote as never), system.kernel.isUp(1));
    },
    { timer: [''], 'node up': ['n1'] },
  );
  await remote[Symbol.asyncDispose]();
  if (actor) await expectAfter(actor.stop, { end: [''] });
  await expectAfter(() => system.removeNode('n1'), { timer: [''], 'node removal': ['n1'] });
  const stopped: string[] = [];
  const stages = ['program', 'user code', 'service'];
  for (const stage of stages.map(() => run.deal('stage', stages))) {
    const { ref, ctx } = await spawnOwner(stage === 'program' ? system : clientHost(system));
    if (stage === 'user code') host.runsUserCode(ref);
    clientHost(ctx).onEnd(() => stopped.push(stage));
  }
  await expectAfter(() => system[Symbol.asyncDispose](), { shutdown: ['draining', 'stopping'], end: [''] });
  run.expect('the end of a system', [stopped, await sleeping], [stages, 'TROUPE_STOPPED']);
  takeLogs(run, /node exited/);
}
