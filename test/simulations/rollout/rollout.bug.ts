/** Injected bugs, which `rollout` must find. Each removes one safeguard of machine versions. */
import { type MutationBug, mutationBug } from '../../mutations.ts';

const VERSIONS = 'state-machine/src/versions/versions.ts';
const HAS_NO_EFFECT = '!takesEffect(versions, state, entry)';

export const bugs: readonly MutationBug[] = [
  mutationBug('no-gate', 'a call of a new handler enters the log before the switch', {
    'replication/src/versions/version-gate.ts': ['this.#versions.neededBy(call, isWrite, running) <= running', 'true'],
    'compose/src/core/table/table-layer.ts': ['needed <= (state.version ?? 1)', 'true'],
  }),
  mutationBug('unversioned-snapshot', 'a snapshot does not hold its version', {
    'compose/src/core/table/table-state.ts': ['version !== undefined', 'false'],
    'state-machine/src/versions/marked-snapshots.ts': ['return «version === 1» ? parts', 'true'],
  }),
  mutationBug('replay-with-new-code', 'a command from before the switch runs with the latest code', {
    'compose/src/core/table/calls.ts': ['const code = «table.chain[version]»', 'table.chain.at(-1)'],
    'state-machine/src/versions/versioned.ts': ['appliers[«state.version»]', 'range.latest'],
  }),
  mutationBug('repeated-switch', 'a repeated switch resets the state', {
    [VERSIONS]: [
      HAS_NO_EFFECT,
      `${HAS_NO_EFFECT} && (!entry.founds && entry.to === versions.current(state) && versions.found(state, entry), true)`,
    ],
  }),
  mutationBug('skipped-switch', 'a member that lacks the code skips the switch', {
    [VERSIONS]: [HAS_NO_EFFECT, `${HAS_NO_EFFECT} || entry.to > versions.latest`],
  }),
  mutationBug('early-deletion', 'oldestNeeded allows deleting previous before the switch is in a snapshot', {
    'replication/src/versions/member-versions.ts': ['record?.oldestNeeded ?? origin', 'current'],
  }),
  mutationBug('switching-dry-run', 'a dry run makes the switch', {
    'replication/src/versions/upgrade.ts': ['this.#options.dryRun && !this.#hasSwitched', 'false'],
  }),
  mutationBug('unchecked-consent', 'a replica of PBFT does not check the signatures of a switch', {
    'pbft/src/service/switch-certificate.ts': ['signersOf(verifier, group, entry).length >= group.quorum', 'true'],
  }),
];
