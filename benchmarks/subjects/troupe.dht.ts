import type { Prepare } from './subject.ts';

export const dht: Readonly<Record<string, Prepare>> = {};
