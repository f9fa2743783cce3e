import { protocol } from 'troupe/compose';
import { benchmark, REGISTER, simulation } from 'troupe/workloads';
import { type Entry, newer, PrimaryBackup, primaryBackup, type State } from './primary-backup.ts';

/** Parts receive their member's options. Frequent probes make the primary change while clients call. */
function withFastProbes(core: typeof primaryBackup) {
  const usual = simulation(core, REGISTER);
  const options: typeof usual.options = (self, nodes) => ({ self, nodes, probeInterval: 100, slowdownMax: 2 });
  return { ...usual, options };
}

export default withFastProbes(primaryBackup);
export const writes = benchmark(PrimaryBackup, REGISTER);

const mistaken = protocol({
  ...primaryBackup.definition,
  writes: {
    ...primaryBackup.definition.writes,
    store(state: State, entry: Entry): boolean {
      state.entry = newer(state.entry, entry);
      return true;
    },
  },
});

export const bugs = [
  {
    id: 'no-fence',
    what: 'a backup acknowledges the primary of an earlier view',
    inject: () => withFastProbes(mistaken),
  },
];
