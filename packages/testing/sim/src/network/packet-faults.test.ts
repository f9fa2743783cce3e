import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ReplayingChooser } from '../choices/replaying-chooser.ts';
import { readSchedule } from '../choices/schedule.ts';
import { runProcesses } from '../processes/process-run.ts';
import relay from './fixtures/relay.ts';

it('replays a schedule that release 0.3.0 saved, without the newer faults or their budget', async () => {
  const { spans } = readSchedule(readFileSync(join(import.meta.dirname, 'fixtures/relay.schedule'), 'utf8'));
  const outcome = await runProcesses(relay, new ReplayingChooser(spans));
  expect(outcome).toMatchObject({ events: 77, ticks: 781, operations: 2, faults: { 'connection reset': 3 } });
});
