/** The start of a Raft group on three worker threads, in a program that imports the self-contained package. */
import type { Bench } from '../harness/outcome.ts';
import { firstReply } from '../workloads/first-reply.ts';
import { installStandalone } from './installed-runtime.ts';

const PROGRAM = {
  'store.js': `
    import { defineRaft, keyValue } from 'troupe/raft';
    export const Store = defineRaft(import.meta, 'Store', keyValue());`,
  'main.js': `
    import { createSystem } from 'troupe';
    import { KeyValueStore, start } from 'troupe/raft';
    import { Store } from './store.js';
    await using system = await createSystem({ nodes: 3, logLevel: 'error' });
    await using handle = await start(system, { machine: Store, nodes: ['n1', 'n2', 'n3'], storage: 'memory' });
    using store = new KeyValueStore(handle);
    await store.put('key', 7);
    replied((await store.get('key')).value);`,
};

/** @param root The workspace to pack, if it is not this one. */
export function firstPut(root?: string): Promise<Bench> {
  const options = { service: 'raft', ...(root !== undefined && { root }) };
  return firstReply({ files: PROGRAM, install: (project) => installStandalone(project, options) }, 'first-put');
}
