import { expect, it } from 'vitest';
import { readPackages } from '../workspace.ts';
import { checkExamples } from './docstring-examples.ts';

it('reports a wrong call in an @example, but not an undeclared variable', async () => {
  const quorum = readPackages().find(({ id }) => id === 'quorum')!;
  const path = 'packages/foundation/quorum/src/index.ts';
  const example = ['@example', '```ts', 'majorityOf(voters.length);', "majorityOf('three');", '```'];
  const text = `/**\n${example.map((line) => ` * ${line}\n`).join('')} */\nexport function majorityOf() {}`;
  expect(await checkExamples([{ ...quorum, sources: [{ path, text }] }], 'dist/examples-test')).toEqual([
    { path, line: 5, problem: expect.stringContaining('TS2345') },
  ]);
});
