import { join } from 'node:path';
import { type Follow, followersBench } from '../workloads/followers.ts';
import type { Subject } from './subject.ts';

const SERVER = join(import.meta.dirname, 'limit-sse.server.ts');

export const subjects: readonly Subject[] = [
  {
    name: 'limit:sse',
    kind: 'limit',
    note: 'bare `node:http`, which serializes an event once and writes it to every response; no log, cursors or backpressure',
    suites: { entities: { 'fan-out-1000': () => followersBench('fan-out-1000', SERVER, [], follow) } },
  },
];

const follow: Follow = async (url, _user, signal) => changesOf(await fetch(url, { signal }));

async function* changesOf({ body }: Response): AsyncGenerator<number> {
  let rest = '';
  for await (const chunk of body ?? []) {
    const events = (rest + Buffer.from(chunk)).split('\n\n');
    rest = events.pop() as string;
    for (const event of events) yield JSON.parse(event.slice(event.indexOf('{'))).change;
  }
}
