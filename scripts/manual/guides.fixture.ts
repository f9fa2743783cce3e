/** Runs the programs that the manual shows. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { readSnippets } from '../verify/snippets.ts';
import { ROOT } from '../workspace.ts';

export const TROUPE = join(ROOT, 'packages/troupe/src/bin.ts');

/**
 * Writes a page's snippets to a temporary folder, inside the workspace so that they can import its packages.
 *
 * @returns a function that runs Node.js there, checks its exit code and returns the lines that it printed
 */
export function programsOf(page: string): (args: readonly string[], exitCode?: number) => string[] {
  mkdirSync(join(ROOT, 'dist'), { recursive: true });
  const folder = mkdtempSync(join(ROOT, 'dist', 'guide-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  for (const { name, text } of readSnippets({ path: page, text: readFileSync(join(ROOT, page), 'utf8') })) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return (args, exitCode = 0) => {
    const options = { cwd: folder, encoding: 'utf8', timeout: 100_000 } as const;
    const { status, stdout, stderr } = spawnSync(process.execPath, args, options);
    expect(status, stdout + stderr).toBe(exitCode);
    return stdout.split('\n').filter((line) => line !== '');
  };
}
