import type { Prepare } from './subject.ts';

export const paxos: Readonly<Record<string, Prepare>> = {};
