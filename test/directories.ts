/** Temporary directories that are removed even if a test fails. Tests outside `test/` import `@troupe/test/directories`. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, onTestFinished } from 'vitest';

/** Creates an empty directory, and removes it after the current test. Call it in a test or in `beforeEach`. */
export function testDirectory(): string {
  return createDirectory(onTestFinished);
}

/**
 * Creates an empty directory, and removes it after the file or `describe` block that calls it. Call it before
 * registering any `afterAll` hook that still needs the directory.
 */
export function suiteDirectory(): string {
  return createDirectory(afterAll);
}

function createDirectory(onFinished: (cleanUp: () => void) => void): string {
  const path = mkdtempSync(join(tmpdir(), 'troupe-test-'));
  onFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}
