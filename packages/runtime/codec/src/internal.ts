export { endOfPlainValue } from './bytes/plain-message-pack.ts';
