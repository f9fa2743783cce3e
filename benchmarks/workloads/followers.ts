/** The workloads in which a server in another process delivers each change to many followers. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type Bench, timed } from '../harness/outcome.ts';

const FOLLOWERS = 1_000;
const TEXT = 'Lorem ipsum dolor sit amet. '.repeat(4).slice(0, 100);

/** Opens one follower, which yields the number of each change. It resolves when no later change can be missed. */
export type Follow = (url: string, user: string, signal: AbortSignal) => Promise<AsyncIterable<number>>;

/** The server's side. It makes a change for each text that it is sent, and otherwise reports its CPU time. */
export async function serveFollowers(server: Server, change: (text: string) => unknown): Promise<void> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  process.on('disconnect', () => process.exit());
  process.on('message', (text: string) => {
    if (text !== '') return void change(text);
    const { user, system } = process.cpuUsage();
    process.send?.(user + system);
  });
  process.send?.((server.address() as AddressInfo).port);
}

/** `handled` is the number of changes that every follower has received in order. */
export async function followersBench(name: string, module: string, args: string[], follow: Follow): Promise<Bench> {
  const child = fork(module, args);
  const [port] = await once(child, 'message');
  const cpuTime = async (): Promise<number> => child.send('') && (await once(child, 'message'))[0];
  const stop = new AbortController();
  let [changes, deliveries] = [0, 0];
  let delivered = Promise.withResolvers<void>();
  async function read(numbers: AsyncIterable<number>): Promise<void> {
    let last = 0;
    for await (const number of numbers) {
      if (number !== ++last) throw new Error(`Expected change ${last}, got ${number}`);
      if (++deliveries === changes * FOLLOWERS) delivered.resolve();
    }
  }
  for (let user = 0; user < FOLLOWERS; user++)
    read(await follow(`http://127.0.0.1:${port}`, `user-${user}`, AbortSignal.any([stop.signal]))).catch(
      (error: unknown) => stop.signal.aborted || delivered.reject(error),
    );
  return {
    async run(count) {
      const [cpuBefore, before] = [await cpuTime(), deliveries];
      const work = async (): Promise<void> => {
        for (const end = changes + count; changes < end; await delivered.promise) {
          changes++;
          delivered = Promise.withResolvers();
          child.send(TEXT);
        }
      };
      const outcome = await timed(count, work, () => (deliveries - before) / FOLLOWERS);
      return { ...outcome, figures: { [name]: ((await cpuTime()) - cpuBefore) / count / FOLLOWERS } };
    },
    async close() {
      stop.abort();
      child.disconnect();
      await once(child, 'exit');
    },
  };
}
