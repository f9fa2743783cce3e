import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { expect, it, vi } from 'vitest';
import { programsOf, TROUPE } from './guides.fixture.ts';

it.each([
  ['README.md', 'protocols.ts', ['Oslo', '{ count: 7 }']],
  ['packages/troupe/README.md', 'main.ts', ['Hello, world, from n2!']],
  ['docs/tutorial.md', 'threads.ts', ['15', '11']],
  ['docs/guides/messages.md', 'main.ts', ['true', 'true']],
  ['docs/guides/threads.md', 'main.ts', ['n2', '4', 'true']],
  ['docs/comparison.md', 'search.ts', ['The query is empty.', "[ 'tea' ]"]],
  ['docs/guides/tasks.md', 'count.ts', ['[ 168, 1229, 9592 ]']],
  ['docs/guides/mailboxes.md', 'main.ts', ['40200']],
  ['docs/guides/mailboxes.md', 'scan.ts', ['1', '2', '3']],
  ['docs/guides/entities.md', 'follow.ts', ['two', 'three', '2']],
  ['docs/guides/mailboxes.md', 'route.ts', ['5', '10']],
  ['docs/guides/services.md', 'main.ts', ['Oslo']],
  ['docs/guides/raft.md', 'main.ts', ['2']],
  ['docs/guides/pbft.md', 'main.ts', ['100']],
  ['docs/guides/raft.md', 'paxos.ts', ['hello']],
  ['docs/guides/writing-a-core.md', 'like.ts', ['2']],
  ['docs/guides/building-blocks.md', 'clocks.ts', ['concurrent', 'before', 'true']],
  ['docs/guides/dht.md', 'main.ts', ['2', '7']],
  ['docs/guides/raft.md', 'shards.ts', ['europe', 'asia']],
  ['docs/guides/snapshots.md', 'main.ts', ['5']],
  ['docs/guides/key-value.md', 'main.ts', ['hello, world', '30', '2', 'put services/api', 'delete services/api']],
  ['docs/guides/transactions.md', 'main.ts', ['70']],
  ['docs/guides/writing-a-core.md', 'stacked.ts', ['5']],
])('%s: %s prints what the page says', (page, program, lines) => {
  expect(programsOf(page)([program])).toEqual(lines);
});

it('the pool limits one call, and reports its statistics', () => {
  expect(programsOf('docs/guides/tasks.md')(['watch.ts'])).toEqual([
    '2',
    'TROUPE_COMPUTE_LOST 168',
    expect.stringMatching(/^mean wait: [1-9]\d* µs$/),
    expect.stringMatching(/^mean run: [1-9]\d* µs$/),
    expect.stringMatching(/^utilization: \d+%$/),
  ]);
});

it('the election has each candidate lead once', () => {
  expect(programsOf('docs/guides/key-value.md')(['elect.ts']).sort()).toEqual(['ann leads', 'bob leads']);
});

it('the workflow runs each step once, and prints its result', () => {
  const lines = programsOf('docs/guides/workflows.md')(['main.ts']);
  // The steps print on a worker thread, so the order of the lines varies.
  expect(lines.map((line) => line.replace(/ workflow:.*\//, ' ')).sort()).toEqual([
    'reserve reserve milk',
    'reserve reserve tea',
    'shipped for ann',
  ]);
});

it('the LangGraph agent keeps its thread between runs', { tags: 'full' }, () => {
  for (const name of Object.keys(process.env)) if (/^LANG(CHAIN|SMITH)_/.test(name)) vi.stubEnv(name, undefined);
  const run = programsOf('packages/applications/langgraph/README.md');
  expect([...run(['agent.ts']), ...run(['agent.ts'])]).toEqual(['Messages so far: 1', 'Messages so far: 3']);
});

it('the durable shop confirms a new order in each run', { tags: 'full' }, () => {
  const run = programsOf('docs/guides/durable.md');
  const thanks = expect.stringMatching(/^Thank you for order ann\/[\w-]{36}\.$/);
  expect([...new Set([...run(['main.ts']), ...run(['main.ts'])])]).toEqual([thanks, thanks]);
});

it('the protocol in the README keeps its sum between runs', () => {
  const run = programsOf('README.md');
  expect([run(['replicated.ts']), run(['replicated.ts'])]).toEqual([['5'], ['10']]);
});

it('the benchmark in the README passes its check', { tags: 'full' }, () => {
  const lines = programsOf('README.md')([TROUPE, 'bench', './bench.ts', '--seconds', '0.1', '--json']);
  expect(JSON.parse(lines.join(''))).toMatchObject({ ok: true, results: [{ benchmark: 'adds' }] });
});

it.each([
  ['docs/tutorial.md', 'watchdog.test.ts'],
  ['docs/guides/entities.md', 'subscription.test.ts'],
])('the test in %s passes', (page, program) => {
  expect(programsOf(page)(['--test-reporter=tap', program])).toContain('# pass 1');
});

it('the simulator finds the bug in the lock', { tags: 'full' }, () => {
  const run = programsOf('docs/guides/simulation.md');
  expect(run([TROUPE, 'sim', './lock-simulation.ts', '--workers', '1'], 1).join('\n')).toContain('one holder');
});

// CI simulates the shop and the register in `examples/` instead of these two.
it('the simulator finds the invoice number that is issued twice', { tags: 'full' }, () => {
  const run = programsOf('docs/guides/simulate-your-application.md');
  expect(run([TROUPE, 'sim', './invoices-simulation.ts', '--workers', '1'], 1).join('\n')).toContain(
    'was issued twice',
  );
});

it('the protocols of the guide pass their simulation, and keep their data', { tags: 'full' }, () => {
  const run = programsOf('docs/guides/writing-a-protocol.md');
  run([TROUPE, 'sim', './simulation.ts', '--workers', '1', '--seeds', '20']);
  run([TROUPE, 'bench', './simulation.ts', '--seconds', '0.5']);
  expect([...run(['replicated.ts']), ...run(['replicated.ts'])]).toEqual(['5', '10']);
  const runCore = programsOf('docs/guides/writing-a-core.md');
  expect([...runCore(['stacked.ts']), ...runCore(['stacked.ts'])]).toEqual(['5', '10']);
});

it('the benchmark of the guide passes its check, and fails a build only if it is slower', { tags: 'full' }, () => {
  const run = programsOf('docs/guides/benchmarking.md');
  const bench = [TROUPE, 'bench', './bench.ts', '--seconds', '0.1', '--json'];
  const report = JSON.parse(run(bench).join(''));
  expect(report).toMatchObject({ ok: true, results: [{ benchmark: 'counter' }] });
  const before = join(testDirectory(), 'before.json');
  const { benchmark, nodes, concurrency, payload, rate, storage } = report;
  for (const [operationsPerSecond, exitCode] of [
    [1e-6, 0],
    [1e12, 1],
  ]) {
    const results = [{ benchmark, nodes, concurrency, payload, rate, storage, operationsPerSecond }];
    writeFileSync(before, JSON.stringify({ version: 1, results }));
    const lines = run([...bench, '--compare', before, '--fail-on', 'worse'], exitCode);
    expect(JSON.parse(lines.join('')).failedOn).toEqual(exitCode ? [expect.stringContaining('throughput')] : undefined);
  }
});

it('the explorer finds two owners', { tags: 'full' }, () => {
  expect(programsOf('docs/guides/simulation.md')([TROUPE, 'explore', './claim.ts'], 1).join('\n')).toContain(
    'one owner',
  );
});
