export { endOfPlainValue } from './plain-message-pack.ts';
