/** Runs real graphs on the checkpointer. */

import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import {
  Annotation,
  type BaseCheckpointSaver,
  Command,
  interrupt,
  MemorySaver,
  Send,
  START,
  StateGraph,
} from '@langchain/langgraph';
import { createSystem } from 'troupe';
import { start } from 'troupe/durable';
import { Checkpoints, TroupeSaver } from 'troupe/langgraph';
import { afterAll, expect, it, vi } from 'vitest';
import { testDirectory } from '../directories.ts';
import { NO_TRACING } from './fixtures/no-tracing.ts';

for (const [name, value] of Object.entries(NO_TRACING)) vi.stubEnv(name, value);
afterAll(() => void vi.unstubAllEnvs());

it('resumes after SIGKILL without repeating a finished node, and exits without being closed', () => {
  const args = [join(import.meta.dirname, 'fixtures/agent.ts'), testDirectory()];
  const run = (mode: string) => spawnSync(process.execPath, [...args, mode], { encoding: 'utf8', timeout: 120_000 });
  expect(run('start').stdout).toBe('plan\nsearch\nanswer\n');
  expect(run('resume')).toMatchObject({
    status: 0,
    stdout: 'answer\nhuman 8 question\nai 14 reply at start\ntool 2688889 7,399998,399999\nai 15 reply at resume\n',
  });
});

const State = Annotation.Root({
  topic: Annotation<string>,
  notes: Annotation<string[]>({ reducer: (all, more) => all.concat(more) }),
});

/** Uses parallel tasks, two interrupts in a subgraph, forks and copies, and returns the history. */
async function exercise(checkpointer: BaseCheckpointSaver, durability: 'sync' | 'async' | 'exit') {
  const review = new StateGraph(State)
    .addNode('ask', () => ({ notes: [interrupt('first?'), interrupt('second?')] }))
    .addEdge(START, 'ask')
    .compile();
  const graph = new StateGraph(State)
    .addNode('research', ({ topic }) => ({ notes: [topic] }))
    .addNode('review', review)
    .addConditionalEdges(START, () => Array.from({ length: 12 }, (_, at) => new Send('research', { topic: `${at}` })))
    .addEdge('research', 'review')
    .compile({ checkpointer });
  const config = { configurable: { thread_id: durability }, durability };
  await graph.invoke({ topic: 'bees' }, config);
  for (const resume of ['yes', 'no']) await graph.invoke(new Command({ resume }), config);
  const history = await Array.fromAsync(graph.getStateHistory(config));
  expect(history[0]?.values.notes.slice(-2)).toEqual(['yes', 'no']);
  for (const topic of ['ants', 'wasps']) await graph.updateState(history[0]?.config ?? {}, { topic }, 'review');
  for (const each of history) await graph.updateState(each.config, undefined, '__copy__');
  const states = await Array.fromAsync(graph.getStateHistory(config));
  return states.map(({ values, next, tasks }) => JSON.stringify([values, next, tasks.map(({ result }) => result)]));
}

it("has the same history as MemorySaver, on an application's store and a worker thread", async () => {
  await using system = await createSystem({ nodes: 1 });
  await using app = await start(system, { entities: [Checkpoints], storage: { directory: testDirectory() } });
  const saver = new TroupeSaver(system);
  for (const durability of ['sync', 'async', 'exit'] as const)
    expect(await exercise(saver, durability)).toEqual(await exercise(new MemorySaver(), durability));
  expect(await Array.fromAsync(saver.list({}, { filter: { source: 'update', parents: {} } }))).toHaveLength(6);
  await saver.deleteThread('exit');
  await saver.close();
  expect(await Array.fromAsync(app.entities.keys(Checkpoints))).toEqual(['async', 'sync']);
});
