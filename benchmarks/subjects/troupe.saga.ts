import type { Prepare } from './subject.ts';

export const saga: Readonly<Record<string, Prepare>> = {};
