/** Loads the libraries for reading source on first use, so only programs with replicated code pay for them. */

/** Bundlers do not follow it, so a bundle does not contain the parser. */
export const requireFrom = (file: string): NodeJS.Require =>
  process.getBuiltinModule('node:module').createRequire(file);

/** The URL of Troupe's own code. */
export const ownUrl = (): string => import.meta.url;

export const parser = (): typeof import('@babel/parser') => requireFrom(ownUrl())('@babel/parser');
export const tsconfigs = (): typeof import('get-tsconfig') => requireFrom(ownUrl())('get-tsconfig');
export const packageMaps = (): typeof import('resolve-pkg-maps') => requireFrom(ownUrl())('resolve-pkg-maps');
