import { hash } from 'node:crypto';

/** Derives a UUID of version 8 from the parts. Outside APIs remember it across upgrades, so it must never change. */
export function uniqueKeyOf(...parts: readonly (string | number)[]): string {
  return hash('sha256', JSON.stringify(parts)).replace(/^(.{8})(.{4})(.{3})(.{3})(.{12}).*/, '$1-$2-8$3-8$4-$5');
}
