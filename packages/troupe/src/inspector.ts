export {
  type AccessOptions,
  allowInspector,
  type InspectOptions,
  type Inspector,
  inspect,
  type RedactSubject,
} from '@troupe/inspector';
