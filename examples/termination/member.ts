import { defineCore } from 'troupe';
import { withSnapshots } from 'troupe/snapshot';
import { diffusion } from './diffusion.ts';

/** Runs the core as an actor, with support for global snapshots of its group. */
export const Member = defineCore(import.meta, 'Member', withSnapshots(diffusion));
