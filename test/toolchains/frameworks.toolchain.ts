/** Builds the recipes of the guide with the real frameworks, which are too large for the workspace and for CI's short form. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { createClient } from 'troupe/client';
import type { Route } from 'troupe/web';
import { expect, inject, onTestFinished, test } from 'vitest';
import { type Files, NPM_INSTALL, Project, ROOT } from './project.fixture.ts';

interface Api {
  readonly routes: { counter: { add: Route<'ask', undefined, number>; count: Route<'follow', undefined, number> } };
}

const GUIDE = readFileSync(join(ROOT, 'packages/applications/web/README.md'), 'utf8');
const COMMON = ['@orpc/client@2', 'typescript@7', '@types/node@26'];

/** Returns the backend and one more file of the guide. */
const recipe = (name: string): Files =>
  Object.fromEntries(
    [...GUIDE.matchAll(/^```[\w ]+\n\/\/ (\S+)\n(.*?)^```/gms)]
      .map(([, path, text]) => [path as string, text as string] as const)
      .filter(([path]) => path === name || path.startsWith('backend/')),
  );

async function install(name: string, files: Files, packages: readonly string[]): Promise<Project> {
  const project = new Project(join(inject('outside'), name), files);
  await project.run(...NPM_INSTALL, '--ignore-scripts', inject('tarball'), ...COMMON, ...packages);
  return project;
}

/** Starts the server, and follows and calls the counter, which must have this value. Then it stops the server, with the follow still open. */
async function useServer({ folder }: Project, args: readonly string[], count: number): Promise<void> {
  const probe = createServer().listen(0, '127.0.0.1');
  await once(probe, 'listening');
  const { port } = probe.address() as AddressInfo;
  await once(probe.close(), 'close');
  const env = { PATH: process.env['PATH'], PORT: String(port), NEXT_TELEMETRY_DISABLED: '1' };
  const server = spawn(process.execPath, args, { cwd: folder, env, stdio: ['ignore', 'ignore', 'inherit'] });
  onTestFinished(() => void server.kill('SIGKILL'));
  const [url, headers] = [`http://127.0.0.1:${port}/api`, { authorization: 'Bearer demo' }];
  const { ask, follow } = createClient<Api>({ url, user: 'ann', headers, timeout: 200_000 }).counter('ann');
  const counts = follow.count();
  expect((await counts.next()).value).toBe(count);
  expect(await ask.add()).toBe(count + 1);
  expect((await counts.next()).value).toBe(count + 1);
  expect((await fetch(`${url}/counter/ann/add`, { method: 'POST' })).status).toBe(401);
  server.kill('SIGTERM');
  await once(server, 'exit');
  await counts.return();
}

test('the recipe for Next.js runs entities on a thread, after a default build', { tags: 'full' }, async () => {
  const compilerOptions = { target: 'es2022', allowImportingTsExtensions: true, strict: true };
  const files = { ...recipe('app/api/[...path]/route.ts'), 'tsconfig.json': JSON.stringify({ compilerOptions }) };
  const project = await install('next', files, ['next@16', 'react@19', 'react-dom@19', '@types/react@19']);
  const next = 'node_modules/next/dist/bin/next';
  await project.run('node', '--import', 'data:text/javascript,process.env.NEXT_TELEMETRY_DISABLED=1', next, 'build');
  for (const count of [0, 1]) await useServer(project, [next, 'start', '--hostname', '127.0.0.1'], count);
});

test('the recipe for NestJS runs entities on a thread', { tags: 'full' }, async () => {
  const compilerOptions = {
    target: 'es2024',
    module: 'nodenext',
    strict: true,
    skipLibCheck: true,
    experimentalDecorators: true,
    rewriteRelativeImportExtensions: true,
    outDir: 'dist',
  };
  const files = { ...recipe('main.ts'), 'tsconfig.json': JSON.stringify({ compilerOptions }) };
  const nest = ['common', 'core', 'platform-express'].map((name) => `@nestjs/${name}@12`);
  const project = await install('nest', files, [...nest, 'reflect-metadata@0.2', 'rxjs@7', '@types/express@5']);
  await project.run('node', 'node_modules/typescript/bin/tsc');
  for (const count of [0, 1]) await useServer(project, ['dist/main.js'], count);
});
