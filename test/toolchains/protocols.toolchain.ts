import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { expect, inject, test } from 'vitest';
import { NPM_INSTALL, Project, ROOT } from './project.fixture.ts';

test.each(['raft', 'pbft', 'snapshot', 'dht'])(
  "@troupe/%s installs alone, and runs its README's program",
  async (id) => {
    const readme = readFileSync(join(ROOT, 'packages/protocols', id, 'README.md'), 'utf8');
    const files = Object.fromEntries(
      readme.matchAll(/```ts\n\/\/ (\S+\.ts)\n(.*?)```/gs).map(([, name, text]) => [name, text]),
    );
    const requests: unknown[] = [];
    await using registry = createServer((request, response) => {
      requests.push(request.url);
      response.writeHead(404).end();
    });
    await once(registry.listen(0, '127.0.0.1'), 'listening');
    const project = new Project(join(inject('outside'), `only-${id}`), {
      ...files,
      '.npmrc': `@troupe:registry=http://127.0.0.1:${(registry.address() as AddressInfo).port}`,
    });
    const tarballs = /^npm install \.\.\/troupe\/dist\/(\S+)$/m.exec(readme)?.[1];
    await project.run('sh', '-c', `${NPM_INSTALL.join(' ')} "$0"/${tarballs}`, dirname(inject('tarball')));

    expect(requests).toEqual([]);
    const has = (name: string) => existsSync(join(project.folder, 'node_modules', name));
    expect([has('@nats-io'), has('lmdb')]).toEqual([false, id !== 'snapshot']);
    const printed = /console\.log.* \/\/ (.*)/.exec(files['main.ts'])?.[1];
    expect(await project.run('node', 'main.ts')).toBe(`${printed}\n`);
  },
);
