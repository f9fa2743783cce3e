/** Small services on popular packages, and a simulation in which each must answer before and after a restart. */
import type { Files } from './project.fixture.ts';

export const PACKAGES = [
  '@apollo/server@6.0.1',
  '@electric-sql/pglite@0.6.4',
  '@nestjs/common@12.9.0',
  '@nestjs/core@12.9.0',
  '@nestjs/platform-express@12.9.0',
  'graphile-worker@0.18.1',
  'graphql@17.2.0',
  'kysely@0.29.10',
  'lowdb@7.0.1',
  'pg@8.23.1',
  // Release 12.45 calls perf_hooks.createHistogram, which the simulator rejects.
  'pg-boss@12.40.0',
  'postgres@4.4.0',
  'reflect-metadata@0.2.2',
  'rxjs@7.8.2',
  'undici@8.14.1',
  'write-file-atomic@8.0.0',
];

/** Serves a function, which receives a number and must return it. */
const serving = (setup: string, echo: string): string => `
  import { createServer } from 'node:http';
  const connectionString = 'postgres://app@db/app';
  ${setup}
  const echo = async (n) => { ${echo} };
  createServer((request, response) =>
    echo(Number(request.headers.n)).then((n) => response.end(JSON.stringify({ data: { n } })), (error) => response.writeHead(500).end(error.stack)),
  ).listen(80);`;

export const SERVICES: Files = {
  'undici.js': serving(
    `import { Agent, request } from 'undici';
    createServer(() => {}).listen(81);
    const own = new Agent({ headersTimeout: 1200 });`,
    `const options = [{ headersTimeout: 1200 }, { dispatcher: own }];
    const results = await Promise.allSettled(options.map((option) => request('http://localhost:81', option)));
    return results.every(({ reason }) => reason.code === 'UND_ERR_HEADERS_TIMEOUT') && n;`,
  ),
  'apollo.js': `
    import { ApolloServer } from '@apollo/server';
    import { startStandaloneServer } from '@apollo/server/standalone';
    const server = new ApolloServer({ typeDefs: 'type Query { n: Int }', resolvers: { Query: { n: (_, __, { n }) => n } } });
    await startStandaloneServer(server, { listen: { port: 80 }, context: ({ req }) => req.headers });`,
  'nest.ts': `
    import 'reflect-metadata';
    import { Controller, Headers, Module, Post } from '@nestjs/common';
    import { NestFactory } from '@nestjs/core';
    @Controller() class Echo {
      @Post() echo(@Headers('n') n: string) { return { data: { n: Number(n) } }; }
      onApplicationShutdown(signal: string) { console.log('hook', signal); }
    }
    @Module({ controllers: [Echo] }) class App {}
    await (await NestFactory.create(App)).enableShutdownHooks().listen(80);`,
  'lowdb.js': serving(
    `import { Low } from 'lowdb';
    import { JSONFile } from 'lowdb/node';
    const db = new Low(new JSONFile('written.json'), {});`,
    'await db.update((data) => (data[n] = n)); return (await db.adapter.read())[n];',
  ),
  'write-file-atomic.js': serving(
    "import { readFile } from 'node:fs/promises'; import write from 'write-file-atomic';",
    "write.sync('written' + n, '-'); await write('written' + n, String(n)); return Number(await readFile('written' + n));",
  ),
  'kysely.js': serving(
    `import { Kysely, PostgresDialect } from 'kysely';
    import pg from 'pg';
    const db = new Kysely({ dialect: new PostgresDialect({ pool: new pg.Pool({ connectionString }) }) });`,
    "return (await db.transaction().execute((tx) => tx.insertInto('t').values({ n }).returning('n').executeTakeFirst())).n;",
  ),
  'postgres.js': serving(
    "import postgres from 'postgres'; const sql = postgres(connectionString); process.on('unhandledRejection', () => {});",
    "return (await sql.begin((tx) => tx.unsafe('INSERT INTO t VALUES ($1) RETURNING n', [n], { prepare: true })))[0].n;",
  ),
  'pg-boss.js': serving(
    `import { PgBoss } from 'pg-boss';
    const [boss, waiting] = [new PgBoss(connectionString).on('error', console.error), new Map()];
    await boss.start();
    await boss.createQueue('echo');
    await boss.work('echo', { batchSize: 10 }, async (jobs) => jobs.forEach(({ data: { n } }) => waiting.get(n)?.(n)));`,
    "return new Promise((resolve, reject) => waiting.set(n, resolve) && boss.send('echo', { n }).catch(reject));",
  ),
  'graphile-worker.js': serving(
    `import { run } from 'graphile-worker';
    const waiting = new Map();
    const runner = await run({ connectionString, taskList: { echo: ({ n }) => waiting.get(n)?.(n) } });
    runner.promise.finally(() => process.exit(1));`,
    "return new Promise((resolve, reject) => waiting.set(n, resolve) && runner.addJob('echo', { n }).catch(reject));",
  ),
};

/** Takes a list of seeds and the services. Prints the digest and the violation of each run. */
export const MAIN = `
  import { RandomChooser, runProcesses, simulatedPostgres } from 'troupe/sim';
  const db = await simulatedPostgres('CREATE TABLE t (n int)');
  async function run(world) {
    let n = 0;
    async function echoes() {
      const headers = { n: ++n, 'content-type': 'application/json' };
      const request = { method: 'POST', headers, body: '{"query":"{n}"}', signal: AbortSignal.timeout(4000) };
      await world.sleep(300);
      return (await world.fetch('http://api', request).then((response) => response.json()).catch(() => {}))?.data?.n === n;
    }
    while (!(await echoes()) && !world.isHealed);
    await world.restart('api');
    while (!(await echoes()));
  }
  const [seeds, ...services] = process.argv.slice(2);
  for (const service of services)
    for (const seed of seeds.split(',')) {
      const processes = { db, api: ({ load }) => load(new URL(service, import.meta.url)) };
      const simulation = { name: 'packages', processes, safetyTicks: 3000, run };
      const { hash, violation, logs, evidence } = await runProcesses(simulation, new RandomChooser(Number(seed)));
      const hooks = logs.filter(({ text }) => text === 'hook SIGTERM').length;
      console.log(JSON.stringify({ service, seed, hash, hooks, exits: evidence.exits, errors: evidence.errors, violation: violation?.message }));
    }`;
