import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { subjects } from './erlang.ts';

it('claims only the threads workloads that the Erlang program has', () => {
  const program = readFileSync(new URL('../peers/erlang/troupe_peer.erl', import.meta.url), 'utf8');
  const clauses = Array.from(program.matchAll(/^workload\("threads\/([^"]+)"( \+\+)?/gm), ([, name, rest]) =>
    rest ? `${name}\\d+` : name,
  );
  const claimed = Object.keys(subjects[0]?.suites.threads ?? {});
  expect(claimed).toContain('counting-with-ref');
  expect(claimed.filter((name) => !new RegExp(`^(${clauses.join('|')})$`).test(name))).toEqual([]);
});
