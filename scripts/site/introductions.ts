/** The opening of each page of the API reference: what the entry point is for, and the names to read first. */

type Introduction = readonly [purpose: string, page: string, names: readonly string[]];

/** By import specifier. `page` is the path of the related page below `docs`, without its extension, and may have an anchor. */
// biome-ignore format: one entry point per row
export const INTRODUCTIONS: Readonly<Record<string, Introduction>> = {
  troupe: ['Defines actors, and runs them on worker threads.', 'tutorial', ['defineActor', 'createSystem', 'System', 'RefOf', 'Refusal', 'isTroupeError']],
  'troupe/bench': ['Defines the benchmarks that `troupe bench` runs.', 'guides/benchmarking', ['defineBenchmark', 'Benchmark']],
  'troupe/broadcast': ['Links, failure detectors, broadcast and consensus, as composable protocol cores.', 'guides/writing-a-core#broadcast', ['reliable', 'fifo', 'causal', 'totalOrder']],
  'troupe/bundler': ['Lets worker threads find the definitions of a bundled program.', 'guides/deployments#bundling', ['troupePlugin']],
  'troupe/cache': ['A replicated in-memory cache that threads or processes share.', 'guides/dht#the-cache', ['start', 'attach', 'keyvStore']],
  'troupe/check': ['Checks recorded histories for linearizability, serializability and weaker consistency.', 'guides/checking-histories', ['HistoryRecorder', 'checkLinearizability', 'defineModel', 'readHistory']],
  'troupe/client': ['Calls and follows the routes of a gateway, from browsers and Node.js.', 'guides/web', ['createClient', 'GatewayError']],
  'troupe/clocks': ['Logical and hybrid clocks, and time-based ids.', 'guides/building-blocks#clocks', ['lamportClock', 'vectorClock', 'hybridLogicalClock', 'Snowflake', 'UuidV7']],
  'troupe/commit': ['Commits a transaction at all of your participants or at none.', 'guides/transactions#atomic-commit', ['defineParticipant', 'start', 'attach', 'postgresHooks']],
  'troupe/compose': ['Builds your own protocol from handlers and quorum calls.', 'guides/writing-a-protocol', ['replicated', 'defineReplicated', 'protocol', 'defineProtocol']],
  'troupe/dht': ['A partitioned, replicated key-value store with tunable consistency.', 'guides/dht', ['start', 'attach']],
  'troupe/durable': ['Starts entities, queues and workflows on one store.', 'guides/durable', ['start', 'attach', 'inspect']],
  'troupe/entity': ['Actors that are identified by a key, and whose state is stored.', 'guides/entities', ['defineEntity', 'startEntities', 'attach']],
  'troupe/queue': ['Durable queues and topics, with retries and dead letters.', 'guides/queues', ['defineQueue', 'defineDurableTopic', 'start', 'Queues']],
  'troupe/hash-ring': ['Assigns keys to nodes by consistent hashing.', 'guides/building-blocks#hash-rings', ['HashRing', 'Rendezvous', 'jumpHash']],
  'troupe/inspector': ['Shows a running system in the browser.', 'guides/monitoring#the-inspector', ['inspect', 'allowInspector', 'InspectOptions']],
  'troupe/langgraph': ['A LangGraph checkpointer on entities.', 'guides/durable#langgraph', ['TroupeSaver']],
  'troupe/live': ['Shows the activity of a running system in the terminal.', 'guides/monitoring#counters', ['LiveView']],
  'troupe/lock': ['Distributed locks with fencing tokens, on Raft, Redis, ZooKeeper or etcd.', 'guides/locks', ['start', 'attach', 'connect', 'FencingGuard']],
  'troupe/membership': ['Tracks the members of a group, and detects their failures.', 'guides/building-blocks#membership', ['start', 'attach', 'LoadBalancer']],
  'troupe/nats': ['Connects processes into a cluster through NATS.', 'guides/cluster', ['nats', 'clusterStatus']],
  'troupe/nats/testing': ['Starts NATS servers and proxies for tests.', 'guides/cluster', ['startNats', 'hasNatsServer', 'startProxy']],
  'troupe/paxos': ['Replicates a state machine with Multi-Paxos.', 'guides/raft#paxos', ['definePaxos', 'start', 'attach', 'keyValue', 'KeyValueStore']],
  'troupe/pbft': ['Replicates a state machine with PBFT, which tolerates Byzantine replicas.', 'guides/pbft', ['definePbft', 'start', 'attach', 'readKeys', 'keyValue', 'KeyValueStore']],
  'troupe/pbft/testing': ['Byzantine replicas for tests and simulations.', 'guides/pbft', ['byzantine']],
  'troupe/postgres': ['Connects processes into a cluster through PostgreSQL.', 'guides/deployments', ['postgres', 'clusterStatus']],
  'troupe/protocol': ['Types and combinators for protocol cores, which are state machines without I/O.', 'guides/writing-a-core', ['Core', 'stack', 'beside']],
  'troupe/protocol/testing': ['Tests protocol cores without a system.', 'guides/writing-a-core', ['TestNetwork', 'checkCore']],
  'troupe/raft': ['Replicates a state machine with Raft.', 'guides/raft', ['defineRaft', 'start', 'attach', 'keyValue', 'KeyValueStore']],
  'troupe/saga': ['Runs durable sequences of steps, and compensates them after a failure.', 'guides/transactions#sagas', ['defineSaga', 'steps', 'start', 'attach', 'StepRejection']],
  'troupe/service': ['What all services share, and a way to run your own protocol core as a service.', 'guides/services', ['defineService', 'allowAdmin']],
  'troupe/sim': ['Runs cores, actors and processes under virtual time and faults, and explores their states.', 'guides/simulation', ['defineSimulation', 'defineActorSimulation', 'defineProcessSimulation', 'runActors', 'runProcesses', 'explore']],
  'troupe/snapshot': ['Stores and inspects the consistent snapshots that `system.snapshot()` takes.', 'guides/snapshots', ['SystemSnapshot', 'encodeSnapshot', 'decodeSnapshot', 'withSnapshots']],
  'troupe/storage': ['Durable logs and key-value stores on disk.', 'guides/writing-a-core#cores-as-actors', ['openVolume', 'openTable']],
  'troupe/telemetry': ['Exports metrics and traces, and carries a request context across actors.', 'guides/monitoring#request-contexts-and-spans', ['instrument', 'withRequestContext', 'requestContext']],
  'troupe/testkit': ['Tests actors with virtual time and probes.', 'tutorial#test-with-virtual-time', ['testSystem', 'TestSystem', 'Probe']],
  'troupe/transactions': ['A key-value store with serializable transactions across Raft groups.', 'guides/transactions', ['start', 'attach']],
  'troupe/vitest': ['Runs simulations as tests.', 'guides/simulation', ['simTest', 'runSeeds']],
  'troupe/web': ['An HTTP gateway to entities, actors, queues and workflows.', 'guides/web', ['createGateway', 'Expose']],
  'troupe/workflow': ['Runs async functions whose steps, timers and events survive restarts.', 'guides/workflows', ['defineWorkflow', 'start', 'attach', 'beginWorkflow', 'StepRejection']],
  'troupe/workloads': ['Simulates or benchmarks your protocol in one line.', 'guides/writing-a-protocol', ['simulation', 'benchmark', 'behavesLike']],
};

/** Returns the comment that gives TypeDoc the name and the introduction of an entry point. */
export function moduleComment(specifier: string): string {
  const introduction = INTRODUCTIONS[specifier];
  if (introduction === undefined)
    throw new Error(`${specifier} has no introduction. Add one to ${import.meta.filename}.`);
  const [purpose, page, names] = introduction;
  return `/**
 * ${purpose} See [the manual](/docs/${page}).
 *
 * Start with ${names.map((name) => `{@link ${name}}`).join(', ')}.
 *
 * @module ${specifier}
 */`;
}
