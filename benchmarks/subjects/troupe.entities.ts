import type { Prepare } from './subject.ts';

export const entities: Readonly<Record<string, Prepare>> = {};
