/** The options with which commands connect to the broker of a cluster. */

import type { ClusterOption } from '@troupe/actors';
import type { ClusterStatus, ClusterStatusChecks, NatsConnectionOptions } from '@troupe/nats';
import { UsageError } from './command.ts';

export const CONNECTION_HELP = `  --name CLUSTER   The name of the cluster.
  --postgres       Connects to PostgreSQL instead of NATS, with $DATABASE_URL or the PG* variables.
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
  postgres: { type: 'boolean' },
  servers: { type: 'string' },
  domain: { type: 'string' },
  creds: { type: 'string' },
  tls: { type: 'boolean' },
  'tls-ca': { type: 'string' },
  'tls-cert': { type: 'string' },
  'tls-key': { type: 'string' },
} as const;

type Flags = typeof CONNECTION_FLAGS;
export type ConnectionValues = {
  readonly [Name in keyof Flags]?: (Flags[Name]['type'] extends 'string' ? string : boolean) | undefined;
};

const NATS_FLAGS = ['servers', 'domain', 'creds', 'tls', 'tls-ca', 'tls-cert', 'tls-key'] as const;

/** A cluster on either broker. The broker's package loads on first use. */
export interface ClusterAccess {
  readonly name: string;
  /** The part of the broker that stores the views. */
  readonly viewStore: string;
  status(checks?: ClusterStatusChecks): Promise<ClusterStatus>;
  /** Returns the option with which a system joins as a client. */
  option(process: string): Promise<ClusterOption>;
}

/** @throws UsageError */
export function connectionOf(command: string, values: ConnectionValues): ClusterAccess {
  if (values.name === undefined) throw new UsageError(command, 'Give the name of the cluster with --name.');
  const { name } = values;
  if (!values.postgres)
    return accessTo(natsOptionsOf(name, values), 'JetStream', () =>
      import('@troupe/nats').then(({ nats, clusterStatus }) => ({ create: nats, clusterStatus })),
    );
  const misplaced = NATS_FLAGS.find((flag) => values[flag] !== undefined);
  if (misplaced !== undefined)
    throw new UsageError(command, `--${misplaced} is for NATS. With --postgres, put the settings in DATABASE_URL.`);
  return accessTo({ name, connectionString: process.env['DATABASE_URL'] }, 'PostgreSQL', () =>
    import('@troupe/postgres').then(({ postgres, clusterStatus }) => ({ create: postgres, clusterStatus })),
  );
}

function accessTo<Options extends { readonly name: string }>(
  options: Options,
  viewStore: string,
  load: () => Promise<{
    create(options: NoInfer<Options>): ClusterOption;
    clusterStatus(options: NoInfer<Options>, checks?: ClusterStatusChecks): Promise<ClusterStatus>;
  }>,
): ClusterAccess {
  return {
    name: options.name,
    viewStore,
    status: async (checks) => (await load()).clusterStatus(options, checks),
    option: async (process) => (await load()).create({ ...options, process, role: 'client' }),
  };
}

function natsOptionsOf(name: string, values: ConnectionValues): NatsConnectionOptions {
  const { NATS_URL, NATS_TOKEN, NATS_USER, NATS_PASSWORD, NATS_NKEY_SEED } = process.env;
  const tls = defined({ caFile: values['tls-ca'], certFile: values['tls-cert'], keyFile: values['tls-key'] });
  const credentials = { token: NATS_TOKEN, user: NATS_USER, pass: NATS_PASSWORD, nkey: NATS_NKEY_SEED };
  return {
    name,
    servers: values.servers ?? (NATS_URL || '127.0.0.1:4222'),
    ...defined({ jetStreamDomain: values.domain }),
    ...(values.creds === undefined ? defined(credentials) : { credsFile: values.creds }),
    ...((values.tls || Object.keys(tls).length > 0) && { tls }),
  };
}

const defined = (fields: Readonly<Record<string, string | undefined>>): object =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value));
