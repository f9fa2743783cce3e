/** Packs the self-contained tarball, unless `TROUPE_TARBALL` names one, and installs it with npm, once for all toolchain tests. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { NPM_INSTALL, Project, ROOT, tool } from './project.fixture.ts';

declare module 'vitest' {
  interface ProvidedContext {
    /** A temporary directory without a `node_modules` above it. */
    readonly outside: string;
    /** The folders of the protocols are beside it. */
    readonly tarball: string;
    /** The project in which npm installed the tarball. Its subdirectories share that installation. */
    readonly installed: string;
  }
}

/** These are linked from the workspace, which is faster than installing them. */
const TOOLS = ['@types/node', 'esbuild', 'tsx', 'vite', 'vitest', 'webpack'];

export default async function install(tests: TestProject): Promise<() => void> {
  const outside = realpathSync(mkdtempSync(join(tmpdir(), 'troupe-toolchains-')));
  const remove = (): void => rmSync(outside, { recursive: true, force: true });
  try {
    const project = new Project(join(outside, 'npm'), {});
    const tarball =
      process.env['TROUPE_TARBALL'] ??
      (await project.run('node', join(ROOT, 'scripts/pack/pack-standalone.ts'), outside, '--protocols')).trim();
    await project.run(...NPM_INSTALL, tarball);
    for (const name of TOOLS) {
      const link = join(project.folder, 'node_modules', name);
      mkdirSync(dirname(link), { recursive: true });
      rmSync(link, { recursive: true, force: true });
      symlinkSync(tool(name), link, 'junction');
    }
    tests.provide('outside', outside);
    tests.provide('tarball', tarball);
    tests.provide('installed', project.folder);
    return remove;
  } catch (error) {
    remove();
    throw error;
  }
}
