/** `troupe raft`: what is done to the stores of a cluster while it does not run. */

import { isTroupeError } from '@troupe/protocol';
import type { StoreSummary } from '@troupe/services/raft';
import { type Command, oneOf, parseWords, UsageError } from './command.ts';

const NAME = 'raft';

const HELP = `Usage: troupe raft ACTION DIRECTORY [OPTION …]

Acts on the stores of a cluster below DIRECTORY, while it does not run.

  bootstrap DIRECTORY --cluster NAME --nodes a,b,c
      Makes the stores of a new cluster. Once; a start then finds them.
  show DIRECTORY --cluster NAME --node a [--group KEY]
      What a member's store holds: term, last entry, log snapshot. Of many groups, of each, or of one.
  restore DIRECTORY --cluster NAME --nodes a,b,c --backup FILE
      Makes the stores of a new cluster, with a name of its own, out of a backup (handle.backup).
  recover DIRECTORY --cluster NAME --node a --new-cluster NAME --new-directory DIRECTORY --accept-loss
      When the disks of a majority are gone FOR GOOD: makes the store of a new cluster of one member out of a
      survivor's. Acknowledged writes may be lost. Of several survivors take the one whose last term, then last
      entry, is highest (see show). The old store stays as it is; never run it again beside the new cluster.
      Many groups are recovered one by one, with --group KEY, into the same new directory.

  --json   One JSON object on standard output.
`;

/** Of each action, beside --json. */
const OPTIONS = {
  bootstrap: ['cluster', 'nodes'],
  show: ['cluster', 'node', 'group'],
  restore: ['cluster', 'nodes', 'backup'],
  recover: ['cluster', 'node', 'group', 'new-cluster', 'new-directory', 'accept-loss'],
} as const;
type Action = keyof typeof OPTIONS;

export const raft: Command = {
  name: NAME,
  summary: 'Bootstraps, shows, restores and recovers the stores of a Raft cluster.',
  help: HELP,
  async run(args) {
    const { action, directory, text, group, isLossAccepted, isJson } = readArguments(args);
    try {
      const told = await act(action, directory, text, group, isLossAccepted);
      process.stdout.write(isJson ? `${JSON.stringify({ ok: true, ...told })}\n` : said(told));
      return 0;
    } catch (error) {
      if (!isTroupeError(error) || isJson) throw error;
      process.stderr.write(`${error.code}: ${error.message}\n`);
      return 1;
    }
  },
};

async function act(
  action: Action,
  directory: string,
  text: (name: string) => string,
  group: string | undefined,
  isLossAccepted: boolean,
): Promise<Readonly<Record<string, unknown>>> {
  // Only here, since it brings LMDB's binary along: other commands do without.
  const { bootstrap, inspectGroups, inspectStore, recover, restore } = await import('@troupe/services/raft');
  const cluster = text('cluster');
  const nodes = (): readonly string[] =>
    text('nodes')
      .split(',')
      .map((name) => name.trim());
  switch (action) {
    case 'bootstrap':
      await bootstrap({ cluster, nodes: nodes(), directory });
      return { did: `bootstrapped ${cluster}`, nodes: nodes(), directory };
    case 'restore':
      await restore(text('backup'), { cluster, nodes: nodes(), directory });
      return { did: `restored ${cluster} from ${text('backup')}`, nodes: nodes(), directory };
    case 'show': {
      const self = text('node');
      if (group !== undefined) return { ...(await inspectStore(directory, cluster, self, { group })) };
      const groups = await inspectGroups(directory, cluster, self);
      if (groups.size === 0) return { ...(await inspectStore(directory, cluster, self)) };
      return { cluster, self, groups: Object.fromEntries([...groups].map(([key, found]) => [key, ofGroup(found)])) };
    }
    case 'recover': {
      const newCluster = text('new-cluster');
      const newDirectory = text('new-directory');
      const survivor = text('node');
      const found = await recover({
        directory,
        cluster,
        survivor,
        ...(group !== undefined && { group }),
        newCluster,
        newDirectory,
        acceptLoss: isLossAccepted,
      });
      return {
        did: `RECOVERED ${newCluster} from what ${survivor} of ${cluster} had. What the lost majority had acknowledged beyond it is gone.`,
        directory: newDirectory,
        ...found,
        next: `start it with ${survivor} alone, join others, and never run the old members again`,
      };
    }
  }
}

/** Whose it is, is said once for all of them. */
function ofGroup({ cluster: _cluster, self: _self, ...found }: StoreSummary): Readonly<Record<string, unknown>> {
  return found;
}

function said(told: Readonly<Record<string, unknown>>, indent = ''): string {
  return Object.entries(told)
    .map(([name, value]) => {
      if (Array.isArray(value)) return `${indent}${name}: ${value.join(', ')}\n`;
      if (typeof value !== 'object' || value === null) return `${indent}${name}: ${String(value)}\n`;
      return `${indent}${name}:\n${said(value as Readonly<Record<string, unknown>>, `${indent}  `)}`;
    })
    .join('');
}

function readArguments(args: readonly string[]) {
  const string = { type: 'string' } as const;
  const { values, positionals, tokens } = parseWords(NAME, {
    args,
    tokens: true,
    allowPositionals: true,
    options: {
      cluster: string,
      node: string,
      group: string,
      nodes: string,
      backup: string,
      'new-cluster': string,
      'new-directory': string,
      'accept-loss': { type: 'boolean' },
      json: { type: 'boolean' },
    },
  });
  // The last would hold: by `--nodes a --nodes b`, a cluster of one.
  const names = tokens.flatMap((token) => (token.kind === 'option' ? [token.name] : []));
  const repeated = names.find((name, at) => names.indexOf(name) !== at);
  if (repeated !== undefined) throw new UsageError(NAME, `Expected --${repeated} once, got it again.`);
  const [action, directory, ...others] = positionals;
  if (action === undefined || directory === undefined || others.length > 0)
    throw new UsageError(NAME, `Expected an ACTION and a DIRECTORY, got '${positionals.join(' ')}'.`);
  const named = oneOf(NAME, 'ACTION', action, Object.keys(OPTIONS) as Action[]);
  const known: readonly string[] = OPTIONS[named];
  const foreign = Object.keys(values).filter((name) => name !== 'json' && !known.includes(name));
  if (foreign.length > 0) throw new UsageError(NAME, `Expected of ${named} ${dashed(known)}, got ${dashed(foreign)}.`);
  return {
    action: named,
    directory,
    group: values.group,
    isLossAccepted: values['accept-loss'] === true,
    isJson: values.json === true,
    text(name: string): string {
      const value = (values as Readonly<Record<string, unknown>>)[name];
      if (typeof value === 'string' && value !== '') return value;
      throw new UsageError(NAME, `Expected --${name}, got none.`);
    },
  };
}

function dashed(names: readonly string[]): string {
  return names.map((name) => `--${name}`).join(', ');
}
