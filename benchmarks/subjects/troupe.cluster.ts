import type { Prepare } from './subject.ts';

export const cluster: Readonly<Record<string, Prepare>> = {};
