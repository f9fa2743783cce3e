/**
 * Resolves imports within the packages without reading the file system, which takes a third of a program's start-up
 * time. The programs that tests and CI start preload it. The tour and the toolchain tests run without it.
 */
import { registerHooks } from 'node:module';

const PACKAGES = new URL('../../packages/', import.meta.url).href;
const entries = new Map();

registerHooks({
  resolve(specifier, context, next) {
    const { parentURL: parent = '' } = context;
    if (!parent.startsWith(PACKAGES) || !parent.endsWith('.ts')) return next(specifier, context);
    if (/^\.\.?\/.*\.ts$/.test(specifier))
      return { url: new URL(specifier, parent).href, format: 'module-typescript', shortCircuit: true };
    if (!specifier.startsWith('@troupe/')) return next(specifier, context);
    if (!entries.has(specifier)) entries.set(specifier, { ...next(specifier, context), shortCircuit: true });
    return entries.get(specifier);
  },
});
