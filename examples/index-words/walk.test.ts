import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { walk } from './walk.ts';

// Root may enter every folder.
it.skipIf(process.getuid?.() === 0)('walk skips files in a folder that can be listed but not entered', () => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-walk-'));
  const closed = join(folder, 'closed');
  mkdirSync(closed);
  writeFileSync(join(closed, 'within'), '');
  writeFileSync(join(folder, 'open'), '');
  chmodSync(closed, 0o400);
  try {
    const passed = { links: 0, unreadable: 0, tooLarge: 0 };
    const found: string[] = [];
    for (const { path } of walk(folder, passed)) found.push(path);
    expect({ found, passed }).toEqual({
      found: [join(folder, 'open')],
      passed: { links: 0, unreadable: 1, tooLarge: 0 },
    });
  } finally {
    chmodSync(closed, 0o700);
    rmSync(folder, { recursive: true });
  }
});
