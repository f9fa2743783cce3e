export { BUNDLER_ERRORS } from './errors.ts';
export { type TroupePlugin, troupePlugin } from './plugin.ts';
