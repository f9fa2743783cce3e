/**
 * Resolves imports among the repository's files in a test process, which more than halves the time to load a test.
 * Node.js would read the file system for each import, and Vitest would report each one to its main process.
 */
import { type ResolveFnOutput, registerHooks } from 'node:module';

const ROOT = new URL('../../', import.meta.url).href;
const PROPERTIES = new URL('../../test/properties.setup.ts', import.meta.url).href;
const packages = new Map<string, ResolveFnOutput>();

const source = (url: string): ResolveFnOutput => ({ url, format: 'module-typescript', shortCircuit: true });

registerHooks({
  resolve(specifier, context, next) {
    // Vitest appends the time to the URL of a test file, which would keep the file out of the compile cache.
    if (specifier.includes('.test.ts%3Fvitest=')) return source(next(specifier, context).url.replace(/\?.*/, ''));
    const { parentURL: parent = '' } = context;
    if (!parent.startsWith(ROOT) || !parent.endsWith('.ts')) return next(specifier, context);
    if (/^\.\.?\/.*\.ts$/.test(specifier)) return source(new URL(specifier, parent).href);
    // Only the files that use fast-check load and configure it.
    if (specifier === 'fast-check' && parent !== PROPERTIES) return source(PROPERTIES);
    if (!/^(node:|@troupe\/|troupe($|\/))/.test(specifier)) return next(specifier, context);
    const resolved = packages.get(specifier) ?? { ...next(specifier, context), shortCircuit: true };
    packages.set(specifier, resolved);
    return resolved;
  },
});
