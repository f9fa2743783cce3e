import { describe, expect, it } from 'vitest';
import { Kernel } from '../api/kernel.ts';
import type { SentLetter } from '../dead-letters/dead-letter.ts';
import { Interface } from '../definition/interface.ts';
import type { Ref } from '../send/ref.ts';
import { VirtualHost } from '../testkit/virtual-host.ts';
import { RECOVERY_MAX } from './recovery.ts';
import { FrameType } from './wire.ts';

/**
 * Creates node n1 in its second incarnation, before the main node has contacted it, and a ref to an actor from its
 * first.
 */
function restarted() {
  const letters: SentLetter[] = [];
  const host = new VirtualHost(1);
  Object.assign(host.transport, {
    send: (...[, type, , , , , , payload]: unknown[]) => {
      const message = payload as { op: string; letters: SentLetter[] };
      if (type === FrameType.Control && message.op === 'dead-letters') letters.push(...message.letters);
      return true;
    },
  });
  const kernel = new Kernel(host, { index: 1, nodes: ['main', 'n1'], firstId: 100, recoverFrom: [0] });
  kernel.nodeUp(0);
  const { key, kinds, streams } = Interface.of('module#Actor', ['hear', 'get'], []);
  const ref = kernel.refs.decode([1, 7, key, kinds, streams, null]) as unknown as Ref<{
    hear(what: string): void;
    get(): string;
  }>;
  return { host, kernel, ref, letters };
}

describe('an actor of a restarted node', () => {
  it('is waited for until its supervisor has finished', async () => {
    const { host, kernel, ref } = restarted();
    const asked = expect(ref.ask.get(undefined, { timeout: 1e6 })).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
    await host.advance(RECOVERY_MAX - 1);
    expect(kernel.recovery.expects(7)).toBe(true);
    kernel.recovery.done(0);
    await asked;
  });

  it('is reported as node-down rather than stopped if its supervisor does not finish in time', async () => {
    const { host, kernel, ref, letters } = restarted();
    ref.tell.hear('in time');
    const asked = expect(ref.ask.get(undefined, { timeout: 1e6 })).rejects.toMatchObject({ code: 'TROUPE_NODE_DOWN' });
    await host.advance(RECOVERY_MAX);
    await asked;
    ref.tell.hear('late');
    await expect(ref.ask.get()).rejects.toMatchObject({
      code: 'TROUPE_NODE_DOWN',
      message: expect.stringContaining('was not restarted on n1 within 30000 ms') as string,
    });
    kernel.recovery.done(0);
    ref.tell.hear('never');
    await expect(ref.ask.get()).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
    await host.advance(1_000);
    expect(letters.map(({ payload, reason }) => [payload, reason])).toEqual([
      ['in time', 'node-down'],
      ['late', 'node-down'],
      ['never', 'stopped'],
    ]);
  });
});
