export { restoredPages } from './backup/restored-state.ts';
export { statePages, streamCopies } from './backup/state-copy.ts';

export type { Admission } from './checks/admission.ts';
export { GroupChecks } from './checks/group-checks.ts';
export { logChecks, memoryChecks } from './checks/member-checks.ts';
