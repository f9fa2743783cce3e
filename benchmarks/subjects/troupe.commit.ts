import type { Prepare } from './subject.ts';

export const commit: Readonly<Record<string, Prepare>> = {};
