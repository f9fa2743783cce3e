/** Runs seven common patterns of workflows. Time is virtual, so weeks take a moment. */
import assert from 'node:assert/strict';
import { start } from 'troupe/durable';
import { testSystem } from 'troupe/testkit';
import { Agent, askAgent } from './agent.ts';
import { Approval, approve } from './approval.ts';
import { fanOut, Import } from './fan-out.ts';
import { sendHeartbeats, Video } from './heartbeats.ts';
import { Delivery, Report, reportNightly } from './nightly.ts';
import { followProgress, Migration } from './progress.ts';
import { Subscription, subscribe } from './subscription.ts';

// In production, use `await createSystem()` and `storage: { directory }`.
await using system = testSystem();
const { workflows } = await start(system, {
  workflows: [Subscription, Approval, Import, Report, Delivery, Migration, Video, Agent],
  storage: 'memory',
});

for (const [name, program, expected] of [
  ['subscription', subscribe, '17 charges, cancelled in week 3: moving abroad'],
  ['approval', approve, 'approved by bob after 3 mails'],
  ['fan-out', fanOut, '4950 of 5000 rows are valid'],
  ['nightly', reportNightly, '3 reports, 3 unread'],
  ['progress', followProgress, 'read 0/3, followed 0/3 1/3 2/3 done'],
  ['heartbeats', sendHeartbeats, 'attempt 2 resumed at segment 40'],
  ['agent', askAgent, 'answered "why?" from 9 MB'],
] as const) {
  const outcome = await program(workflows, (milliseconds) => system.advance(milliseconds));
  console.log(`${name}: ${outcome}`);
  assert.equal(outcome, expected);
}
