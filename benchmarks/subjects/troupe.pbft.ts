import type { Prepare } from './subject.ts';

export const pbft: Readonly<Record<string, Prepare>> = {};
