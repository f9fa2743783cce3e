import { fork } from 'node:child_process';
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import * as current from 'troupe/client';
import { hasNatsServer, startNats } from 'troupe/nats/testing';
import { expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { checkOut, hasCommit, PREVIOUS_RELEASE } from '../compatibility/fixtures/releases.ts';
import { until } from '../until.ts';
import type { gateway } from './replica.fixture.ts';

it.skipIf(!hasCommit(PREVIOUS_RELEASE) || !hasNatsServer())(
  'forwards sessions to and from a replica of the previous release, for clients of both releases (needs nats-server and the Git history)',
  async () => {
    using release = checkOut(PREVIOUS_RELEASE, 'packages', 'package.json');
    cpSync(import.meta.dirname, join(release.path, 'test/web'), { recursive: true });
    await using broker = await startNats();
    using owned = new DisposableStack();
    async function start(name: string, folder: string) {
      const child = fork(join(folder, 'replica.fixture.ts'), [broker.urls[0] as string, name], { execArgv: [] });
      owned.defer(() => child.kill('SIGKILL'));
      return { name, child, address: `127.0.0.1:${(await once(child, 'message'))[0]}` };
    }
    const older = await start('older', join(release.path, 'test/web'));
    const newer = await start('newer', import.meta.dirname);
    const released: typeof current = await import(
      pathToFileURL(join(release.path, 'packages/applications/web/src/client/index.ts')).href
    );
    for (const [round, { createClient }] of [released, current].entries())
      for (const [home, other] of [
        [older, newer],
        [newer, older],
      ] as const) {
        const user = `${home.name} ${round}`;
        let [target, receipts] = [home, 0];
        const { counter } = createClient<typeof gateway>({
          url: `http://${other.address}/api`,
          headers: { authorization: user },
          fetch: (request, init) =>
            fetch(new Request(request.url.replace(other.address, target.address), request), init),
          WebSocket: class extends WebSocket {
            constructor(url: string, protocols: string[]) {
              super(url, protocols);
              this.on('message', (data) => String(data).includes('receipt') && receipts++);
            }
          },
        });
        const ticks: number[] = [];
        const reading = Array.fromAsync(counter(home.name).follow.ticks(), (tick) => ticks.push(tick)).catch(
          ({ code }) => code,
        );
        await until(() => receipts > 0, 'the session to move to a socket of the other replica');
        expect(await counter(`${home.name}-adder`).ask.add()).toBe(round + 1);
        const { length } = ticks;
        await until(() => ticks.length > length, 'a tick through the other replica');
        target = newer;
        newer.child.send(user);
        expect([await reading, ticks]).toEqual(['TROUPE_WEB_FORBIDDEN', [...ticks.keys()]]);
      }
  },
);
