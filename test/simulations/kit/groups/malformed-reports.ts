/** A faulty process reports a stamp that a member lacks. The member would stop, or store the report, if it accepted it. */
import type { NodeId } from '@troupe/protocol';
import { listMember } from '@troupe/service-kit';
import type { RecordReport } from '@troupe/service-kit/internal';
import type { Site } from '../site.ts';
import type { Peer } from './record-cluster.ts';
import { GROUP } from './service.ts';

const SENDER = 'z' as NodeId;

/** Returns each variant of a value in which one part has a wrong type. */
function variantsOf(value: unknown): unknown[] {
  if (typeof value !== 'object' || value === null) return [typeof value === 'string' ? [] : `${value}`];
  const inner = Object.entries(value).flatMap(([key, part]) =>
    variantsOf(part).map((variant) => Object.assign(Array.isArray(value) ? [] : {}, value, { [key]: variant })),
  );
  return [null, ...inner];
}

/** @param mayLie whether the group also ignores the well-formed reports of unlisted processes, and all requests */
export async function sendMalformedReports(
  site: Site,
  { self, service, options }: Peer,
  mayLie: boolean,
): Promise<void> {
  const stamp = { run: 'unknown', count: Number.MAX_SAFE_INTEGER, position: Number.MAX_SAFE_INTEGER };
  const valid: RecordReport = {
    self: SENDER,
    origin: 'origin',
    machine: 'v1',
    progress: [[self, stamp]],
    intents: [[self, { intent: 'removed', revision: 1 }]],
    running: { base: 0, runs: [stamp] },
  };
  const misattributed = options.members.map((member) => ({ ...valid, self: member }));
  const malformed = [
    ...variantsOf(valid),
    { ...valid, running: { base: 0, runs: [{ ...stamp, run: '.'.repeat(65) }] } },
  ];
  const presence = [...site.offers].find(({ process, ref }) => process === service.process && !ref.name);
  for (const record of mayLie ? misattributed : malformed) await presence?.ref.ask['describe']?.({ ...GROUP, record });
  const other = site.run.pick('member', misattributed);
  for (const [name, report] of [
    [SENDER, mayLie ? valid : site.run.pick('report', malformed)],
    [SENDER, other],
    [other.self, other],
  ]) {
    const process = site.launch(SENDER);
    await listMember(process.host, GROUP, name as NodeId, {
      report: (report ?? {}) as RecordReport,
      receive: async () => {},
    });
    await site.sleep(20);
    await process.kill();
  }
}
