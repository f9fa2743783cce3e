import { expect, it } from 'vitest';
import { programsOf, TROUPE } from './guides.fixture.ts';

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

it('the simulation of the guide passes, and shows the calls first if migrate has a mistake', () => {
  const run = programsOf('docs/guides/versions.md');
  const simulate = (exitCode: number) =>
    run([TROUPE, 'sim', './simulation.ts', '--workers', '1', '--seeds', '10', '--strict'], exitCode).join('\n');
  expect(simulate(0)).toContain('migrate runs');
  const edit =
    "fs.writeFileSync('bank.ts', fs.readFileSync('bank.ts', 'utf8').replace('old.euros * 100', 'old.euros * 10'))";
  run(['--eval', edit]);
  const report = simulate(1);
  expect(report).toMatch(/at tick \d+:\nCalls:\n.*deposit\(\d+\) returns .*upgrade\(\) to version 2.*States:/s);
});
