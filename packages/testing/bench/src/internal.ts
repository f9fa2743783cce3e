/** Exports for the command line. They may change in any release. */

export { LIMITS } from './benchmark.ts';
export { type Baseline, baselinesIn } from './compare.ts';
export { htmlReport } from './html-report.ts';
export { busyMachineNotes, watchOtherProcesses } from './other-processes.ts';
export type { Result } from './result.ts';
export { type Sweep, sweep } from './sweep.ts';
export { regressionsIn, textReport } from './text-report.ts';
