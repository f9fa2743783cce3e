import type { Prepare } from './subject.ts';

export const hashRing: Readonly<Record<string, Prepare>> = {};
