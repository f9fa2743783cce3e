/** The options with which commands connect to the NATS servers of a cluster. */

import type { NatsConnectionOptions } from '@troupe/nats';
import { UsageError } from './command.ts';

export const CONNECTION_HELP = `  --name CLUSTER   The name of the cluster.
  --servers LIST   The NATS servers, separated by commas. Default: $NATS_URL, or 127.0.0.1:4222.
  --domain NAME    The JetStream domain that stores the views.
  --creds FILE     A NATS credentials file.
  --tls            Requires TLS.
  --tls-ca FILE    The certificate authority of the servers.
  --tls-cert FILE  The client certificate.
  --tls-key FILE   The private key of the client certificate.
  --json           Prints one JSON object.

Other credentials come from the environment, so that they do not appear in the process list: NATS_TOKEN, NATS_USER
with NATS_PASSWORD, or NATS_NKEY_SEED.
`;

export const CONNECTION_FLAGS = {
  name: { type: 'string' },
  servers: { type: 'string' },
  domain: { type: 'string' },
  creds: { type: 'string' },
  tls: { type: 'boolean' },
  'tls-ca': { type: 'string' },
  'tls-cert': { type: 'string' },
  'tls-key': { type: 'string' },
  json: { type: 'boolean' },
} as const;

type Flags = typeof CONNECTION_FLAGS;
type Values = {
  readonly [Name in keyof Flags]?: (Flags[Name]['type'] extends 'string' ? string : boolean) | undefined;
};

/** @throws UsageError */
export function connectionOf(command: string, values: Values): NatsConnectionOptions {
  if (values.name === undefined) throw new UsageError(command, 'Give the name of the cluster with --name.');
  const { NATS_URL, NATS_TOKEN, NATS_USER, NATS_PASSWORD, NATS_NKEY_SEED } = process.env;
  const tls = defined({ caFile: values['tls-ca'], certFile: values['tls-cert'], keyFile: values['tls-key'] });
  const credentials = { token: NATS_TOKEN, user: NATS_USER, pass: NATS_PASSWORD, nkey: NATS_NKEY_SEED };
  return {
    name: values.name,
    servers: values.servers ?? (NATS_URL || '127.0.0.1:4222'),
    ...defined({ jetStreamDomain: values.domain }),
    ...(values.creds === undefined ? defined(credentials) : { credsFile: values.creds }),
    ...((values.tls || Object.keys(tls).length > 0) && { tls }),
  };
}

const defined = (fields: Readonly<Record<string, string | undefined>>): object =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value));
