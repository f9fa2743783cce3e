/**
 * The parts of the NATS client that Troupe uses. This module is imported on the first connection, so a simulation never
 * loads the client. The client is CommonJS, and bundlers lose its named exports if it is imported dynamically itself.
 */

export {
  AuthorizationError,
  connect,
  credsAuthenticator,
  nkeyAuthenticator,
  PermissionViolationError,
  TimeoutError,
  UserAuthenticationExpiredError,
} from '@nats-io/transport-node';
