/** The entry points that adapt an optional peer dependency. */
import { cpSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, inject, test } from 'vitest';
import { Project, tool } from './project.fixture.ts';

const FILES = {
  'counter.ts': `
    import { defineEntity } from 'troupe/entity';
    export const Counter = defineEntity(import.meta, 'Counter', {
      init: () => ({ count: 0 }),
      views: { count: (state) => state.count },
      on: { add: (state) => ++state.count },
    });`,
  'web.ts': `
    import { createSystem } from 'troupe';
    import { createClient } from 'troupe/client';
    import { startEntities } from 'troupe/entity';
    import { createGateway } from 'troupe/web';
    import { Counter } from './counter.ts';
    await using system = await createSystem({ nodes: 1 });
    await startEntities(system, { entities: [Counter], storage: 'memory' });
    const gateway = createGateway(system, {
      authenticate: () => ({ id: 'ann' }),
      routes(expose) {
        const counter = expose.entity(Counter, () => true);
        return { counter: { add: counter.ask('add'), count: counter.view('count') } };
      },
    });
    const { ask, follow } = createClient<typeof gateway>({ url: 'http://localhost/api', user: null, fetch: gateway.fetch }).counter('a');
    const added: number = await ask.add();
    for await (const count of follow.count()) {
      console.log(added + count);
      break;
    }`,
  'graph.js': `
    import { MessagesAnnotation, START, StateGraph } from '@langchain/langgraph';
    import { TroupeSaver } from 'troupe/langgraph';
    const graph = new StateGraph(MessagesAnnotation)
      .addNode('reply', () => ({ messages: ['Hi'] }))
      .addEdge(START, 'reply')
      .compile({ checkpointer: new TroupeSaver('data') });
    const { messages } = await graph.invoke({ messages: ['Hello'] }, { configurable: { thread_id: 'a' } });
    console.log(messages.length);`,
  'tsconfig.json': JSON.stringify({
    compilerOptions: {
      strict: true,
      noEmit: true,
      module: 'nodenext',
      target: 'esnext',
      allowImportingTsExtensions: true,
      types: ['node'],
      typeRoots: [tool('@types')],
    },
  }),
};

test.each([
  ['web', /Cannot find package '@orpc\//],
  ['client', /Cannot find package '@orpc\/client'/],
  ['langgraph', /Cannot find package '@langchain\//],
])('troupe/%s names its missing peer', async (name, message) => {
  const project = new Project(join(inject('installed'), `without-${name}`), { 'main.js': `import 'troupe/${name}';` });
  await expect(project.run('node', 'main.js')).rejects.toThrow(message);
});

test('the gateway, its client and the checkpointer work with their peers', { tags: 'full' }, async () => {
  const project = new Project(join(inject('installed'), 'adapters'), FILES);
  const modules = join(project.folder, 'node_modules');
  // Only this copy of Troupe finds the peers, so the other tests still run without them.
  cpSync(join(inject('installed'), 'node_modules/troupe'), join(modules, 'troupe'), { recursive: true });
  for (const scope of ['@orpc', '@langchain']) symlinkSync(tool(scope), join(modules, scope), 'junction');
  await project.run('node', tool('typescript/bin/tsc'));
  expect(await project.run('node', 'web.ts')).toBe('2\n');
  expect([await project.run('node', 'graph.js'), await project.run('node', 'graph.js')]).toEqual(['2\n', '4\n']);
});
