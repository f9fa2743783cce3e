import { expect, it } from 'vitest';
import { programsOf } from './guides.fixture.ts';

const FIRST_RELEASE = `
  import { createSystem } from 'troupe';
  import { defineReplicated } from 'troupe/compose';
  import { v1 } from './v1.ts';
  await using system = await createSystem();
  const Bank = defineReplicated(import.meta, 'Bank', v1, 'raft');
  await using bank = await Bank.start(system, { nodes: ['main'], storage: { directory: 'data' } });
  console.log(await bank.ask.deposit(5));
`;

it('the first release continues after the dry run of the guide', () => {
  const run = programsOf('docs/guides/versions.md');
  const firstRelease = () => run(['--input-type=module', '--eval', FIRST_RELEASE]);
  expect([firstRelease(), run(['rehearse.ts']), firstRelease()]).toEqual([['5'], ['2', '1'], ['10']]);
});
