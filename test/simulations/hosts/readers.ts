/** Uses a stream or a follower in a random order, and predicts when and how each read ends. */
import { getEventListeners } from 'node:events';
import { followView } from '@troupe/entity';
import { REQUESTED } from '../model/durable/part.ts';
import { codeOf } from '../model/run.ts';
import { PROMPT } from './checks.ts';
import type { LoneHost } from './lone-host.ts';

const ABORTED = 'aborted on request';
const ACTIONS = ['read', 'read', 'read', 'write', 'write'] as const;
const ENDS = ['return', 'dispose', 'abort'] as const;

async function useReader(host: LoneHost): Promise<void> {
  const { run, reports } = host;
  const [ref, id, controller] = [host.newRef(), run.nextId(), new AbortController()];
  const { signal } = controller;
  const kind = run.deal('reader', ['watch', 'follow', 'watch', 'follow', 'list', 'failing list', 'broken follow']);
  const isList = kind.endsWith('list');
  if (kind === 'broken follow') reports.broken.set(`Red/${ref.key}`, []);
  else await ref.ask.note(id);
  const open = (): unknown => {
    if (isList) return ref.stream.list(kind !== 'list', { signal });
    return kind === 'watch' ? ref.stream.watch(id, { signal }) : followView(ref, 'last', { signal });
  };
  const reader = open() as AsyncIterableIterator<number> & AsyncDisposable;
  /** The results that the next reads get without waiting, and the result of all reads after the end. */
  let ready: unknown[] =
    kind === 'broken follow' ? [REQUESTED] : isList ? [id, kind === 'list' ? 'done' : REQUESTED] : [id];
  let end: unknown;
  const [results, expected]: [unknown[], unknown[]] = [[], []];
  let reads = 0;
  const before = Array.from({ length: run.choose('actions', 6) }, () => run.pick('action', ACTIONS));
  async function perform(action: string): Promise<void> {
    if (action === 'read' && reads === expected.length) {
      reads++;
      void reader
        .next()
        .then(({ done, value }) => (done ? 'done' : value), codeOf)
        .then((result) => results.push(result));
    } else if (action === 'write' && (kind === 'watch' || kind === 'follow')) {
      ready = [run.nextId()];
      await ref.ask.note(ready[0] as number);
    } else if (action === 'abort' && end === undefined) {
      controller.abort(new Error(ABORTED));
      end = ABORTED;
    } else if (action === 'return' || action === 'dispose') {
      await (action === 'return' ? reader.return?.() : reader[Symbol.asyncDispose]());
      end ??= 'done';
    }
  }
  for (const action of [...before, run.deal('end', ENDS), 'read', 'return', 'read']) {
    await perform(action);
    if (reads > expected.length && (end !== undefined || ready.length > 0)) {
      expected.push(end ?? ready.shift());
      // A follower keeps rejecting with its error.
      if (typeof expected.at(-1) === 'string') end ??= isList ? 'done' : expected.at(-1);
    }
    await run.world.sleep(PROMPT);
    run.expect(`the reads of '${kind}' after '${action}'`, results, expected);
    run.expect(
      'whether the handler of a stream runs',
      reports.openStreams.has(id),
      kind === 'watch' && reads > 0 && end === undefined,
    );
    if (end !== undefined) run.expect('the listeners that a reader leaves', getEventListeners(signal, 'abort'), []);
  }
}

export const useReaders = (host: LoneHost): Promise<unknown> =>
  Promise.all(Array.from({ length: 10 }, () => useReader(host)));
