export { type TroupePlugin, troupePlugin } from '@troupe/bundler';
