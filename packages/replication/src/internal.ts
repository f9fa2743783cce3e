export { restoredPages } from './backup/restored-state.ts';
export { statePages, streamCopies } from './backup/state-copy.ts';

export type { Admission } from './checks/admission.ts';
export { GroupChecks } from './checks/group-checks.ts';
export { logChecks, memoryChecks } from './checks/member-checks.ts';
export { BATCH_BYTES_MAX, BATCH_MAX } from './client/call-queue.ts';
export { OUTSTANDING_BYTES_MAX, OUTSTANDING_MAX } from './client/send-window.ts';
export { ANSWERS_BYTES_MAX } from './member-machine.ts';
