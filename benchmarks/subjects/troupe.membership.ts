import type { Prepare } from './subject.ts';

export const membership: Readonly<Record<string, Prepare>> = {};
