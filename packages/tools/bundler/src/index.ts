export { type TroupePlugin, troupePlugin } from './plugin.ts';
