import type { Prepare } from './subject.ts';

export const lock: Readonly<Record<string, Prepare>> = {};
