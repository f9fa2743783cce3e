/** Runs LangGraph's own test suite for checkpointers. */

import { join } from 'node:path';
import { deltaChannelHistoryTests, validate } from '@langchain/langgraph-checkpoint-validation';
import { TroupeSaver } from 'troupe/langgraph';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { suiteDirectory } from '../directories.ts';

for (const [name, value] of Object.entries({ afterAll, afterEach, beforeAll, beforeEach, describe, expect, it }))
  vi.stubGlobal(name, value);
afterAll(() => void vi.unstubAllGlobals());

const root = suiteDirectory();
let count = 0;
const initializer = {
  checkpointerName: 'TroupeSaver',
  createCheckpointer: () => new TroupeSaver(join(root, `${count++}`)),
  destroyCheckpointer: (saver: TroupeSaver) => saver.close(),
};
validate(initializer);
deltaChannelHistoryTests(initializer);
