/**
 * The table of defaults: every behaviour that differs between releases. `docs/reference/defaults.md` is generated from it.
 * The values of a published release never change.
 */

/** The values of the `defaults` option, oldest first. */
export const DEFAULTS_RELEASES = ['0.2', '0.3', '0.4'] as const;

/** A release whose default behaviour a program can choose with the `defaults` option. */
export type DefaultsRelease = '0.2' | '0.3' | '0.4';

/** A value of the `defaults` option. `'recommended'` is another spelling of `'0.4'`, and its meaning never changes. */
export type DefaultsOption = DefaultsRelease | 'recommended';

/** One row of the table. Its texts are whole sentences. */
export interface Behaviour {
  readonly values: { readonly [R in DefaultsRelease]: string | boolean };
  /** What happens under the latest defaults. */
  readonly current: string;
  /** What happens without the option, and what can go wrong. The warning has this text. */
  readonly risk: string;
  /** What happens under `'0.2'`, if that differs from `'0.3'`. */
  readonly earlier?: string;
}

const FROM_0_4 = { '0.2': false, '0.3': false, '0.4': true } as const;

export const BEHAVIOURS = {
  // --- actors
  lateSends: {
    values: { '0.2': 'drop', '0.3': 'drop', '0.4': 'deliver' },
    current: 'Messages sent from the async context of a stopped or restarted actor are delivered.',
    risk: "Messages sent from the async context of a stopped or restarted actor are dropped. A shared limiter can run other actors' sends in that context.",
  },
  snapshotOmitsStoredState: {
    values: FROM_0_4,
    current: "A system snapshot omits the state of a service's member on disk, which a restore loads from its store.",
    risk: "A system snapshot copies the state of a service's member on disk. A large state blocks the member's thread.",
  },
  blocksUntilTimeout: {
    values: FROM_0_4,
    current: "A step of a workflow or saga, or an entity's handler, may block a worker node for its `timeout`.",
    risk: "A step or an entity's handler that blocks for `hangTimeout` has its node terminated, even within its own `timeout`.",
  },
  budgetsRings: {
    values: FROM_0_4,
    current: 'With more than eight workers, the rings between them are smaller, so backpressure begins sooner.',
    risk: 'Each ring takes 256 KiB, so ring memory grows with the square of the number of workers.',
  },
  batchesTasks: {
    values: FROM_0_4,
    current: 'Quick compute tasks travel in batches and can start out of order. A task must not wait for a later one.',
    risk: 'Compute tasks go to threads one at a time and in order, which is several times slower for small tasks.',
  },
  taskQueueByBytes: {
    values: FROM_0_4,
    current: 'More than 4,096 compute tasks may wait for a thread, up to 256 MiB in total.',
    risk: 'A compute task is rejected while 4,096 others wait for a thread, however small they are.',
  },

  // --- entities
  tellOwner: {
    values: { '0.2': 'async context', '0.3': 'inferred', '0.4': 'named' },
    current: "An entity's handler sends with `ctx.tell`. `ref.tell` throws in a handler, and in abandoned code.",
    risk: 'Troupe infers which handler a `ref.tell` belongs to. With a cached ref or a shared limiter, it can commit with the wrong handler. A tell that does not fit the store is sent unsaved.',
    earlier:
      'A call belongs to the handler that its async context names, which suits cached refs but not shared limiters.',
  },
  isolatesEntityState: {
    values: FROM_0_4,
    current:
      'Each handler of an entity gets its own copy of the state. A read-only handler or a stream that changes its copy fails.',
    risk: "Work that outlives an entity's handler can change the state that a later handler saves. A read-only handler or a stream that changes the state only causes a warning.",
  },
  rejectsReusedRequestId: {
    values: FROM_0_4,
    current: 'A call that repeats a `requestId` with another payload is rejected.',
    risk: "A call that repeats a `requestId` with another payload is not applied, but gets the earlier call's reply.",
  },
  protectsSetAside: {
    values: FROM_0_4,
    current: '`ctx.erase()` throws if the entity has set-aside messages, unless `discardSetAside` is true.',
    risk: "`ctx.erase()` deletes the entity's set-aside messages.",
  },
  savesMigrations: {
    values: FROM_0_4,
    current: 'The result of `migrate` is saved before a handler runs. Older code can then no longer load that entity.',
    risk: 'The result of `migrate` is saved only with the next change, so a value that it generates differs after every load.',
  },
  erasesReplies: {
    values: FROM_0_4,
    current:
      '`ctx.erase()` also erases remembered replies. A retry that needs one rejects with `TROUPE_ENTITY_REPLY_DISCARDED`.',
    risk: 'The replies to calls with a `requestId` stay in the store for up to a day after `ctx.erase()`.',
  },
  sharesViews: {
    values: FROM_0_4,
    current:
      'A view runs once for each saved state and input, on a frozen state that all views share. It must be a pure function.',
    risk: 'A view runs for each of its readers, on a copy of the whole state. Many readers of a large state slow the entity down.',
  },
  validatesPagesOnUse: {
    values: FROM_0_4,
    current:
      'A large directory of entities, queues or workflows is validated page by page on first use, so damage fails a call and not `start`.',
    risk: '`start` validates the whole directory of entities, queues or workflows, which takes longer as it grows.',
  },
  rejectsSharedTables: {
    values: FROM_0_4,
    current: 'A system without the `cluster` option cannot start on PostgreSQL tables that another system is using.',
    risk: "Systems that share PostgreSQL tables without the `cluster` option take each other's shards, so running jobs and steps can repeat.",
  },
  cronListsFireOnce: {
    values: FROM_0_4,
    current: 'When the clocks change, each fixed cron time fires once.',
    risk: 'When the clocks change, a cron list or range can repeat or skip a time. Times just before midnight can be skipped too.',
  },
  waitsForCode: {
    values: FROM_0_4,
    current:
      'A reliable message whose handler no host has, or a run whose version marker no host has, waits for such a host.',
    risk: 'A reliable message whose handler no host has is set aside. Outside a cluster, a run with an unknown version marker is parked.',
  },
  finishesStepsOnStop: {
    values: FROM_0_4,
    current:
      'A host of a cluster that stops, or any process on SIGTERM or SIGINT, gives its running workflow steps three quarters of its timeout to finish.',
    risk: 'A host that stops aborts its running workflow steps, which then start again.',
  },
  requiresOpenTransaction: {
    values: FROM_0_4,
    current: 'The `transaction` option rejects a client that is not in a transaction.',
    risk: 'If the client in the `transaction` option is not in a transaction, the job or run commits by itself.',
  },
  requiresStoreId: {
    values: FROM_0_4,
    current: 'An entity in a custom store without `storeId` cannot send to a queue or workflow in another store.',
    risk: 'If a custom store without `storeId` is replaced, other stores drop its messages as repeats.',
  },
  declaresRecordTypes: {
    values: FROM_0_4,
    current: "A custom store gets Troupe's own record types only if it has `acceptsAnyType: true`.",
    risk: "A custom store also gets Troupe's own record types if it has a `storeId` or serves `troupe/durable`, unless it has `acceptsAnyType: false`. So does a store in which Troupe has found such records.",
  },
  revokesSagaSteps: {
    values: FROM_0_4,
    current: "A saga's action cannot send or call a service after its signal has aborted.",
    risk: "A saga's action that has timed out can still send, even after its compensation.",
  },

  // --- queues and workflows
  messageIdsFromClock: {
    values: FROM_0_4,
    current: "The id of a queue's message is at least the time in microseconds, so it does not repeat after a restore.",
    risk: 'A queue numbers its messages consecutively. After a restore, an earlier id can name a new message.',
  },
  acceptsWorkWithoutHost: {
    values: FROM_0_4,
    current: "On PostgreSQL, `enqueue`, `publish` and a workflow's `begin` succeed while no host is running.",
    risk: "While no host is running, `enqueue`, `publish` and a workflow's `begin` wait for one until their timeout.",
  },
  recoversJobsEarly: {
    values: FROM_0_4,
    current:
      'The jobs of a process that has left the broker for a few seconds are delivered again, unless they have an ordering key. It may still be running them.',
    risk: 'The jobs of a killed process wait until their `lease` ends.',
  },
  prefetchesJobs: {
    values: FROM_0_4,
    current:
      'On PostgreSQL, a consumer with very quick handlers and a `concurrency` of 8 or more fetches up to four times as many messages. Those that cannot start within 100 ms return to the end of the queue.',
    risk: 'A consumer fetches no more messages than its `concurrency`, which is slower for very quick handlers.',
  },
  workflowEvents: {
    values: { '0.2': 'kept', '0.3': 'lent', '0.4': 'ordered' },
    current:
      'Each event of a run goes to the oldest pending wait with its name, in the order in which events were saved.',
    risk: 'The next wait gets the event of a wait that lost a `Promise.race`, even if a callback has seen it. A wait that loses a second race can consume the next event. Early events with different names can overtake each other.',
    earlier: 'A wait that lost a `Promise.race` keeps the event that it receives.',
  },
  unreadEventStartsRun: {
    values: FROM_0_4,
    current:
      'If a run completes or fails without reading an event that was sent with `begin`, the event starts the next run.',
    risk: 'An event that a run has not read when it ends is only logged, even if it was sent with `begin`.',
  },
  longStepRetries: {
    values: FROM_0_4,
    current: 'A step of a workflow or saga gets ten attempts over about eight minutes.',
    risk: 'A step of a workflow or saga gets three attempts within a third of a second, so a short outage undoes the earlier steps.',
  },
  parkOnError: {
    values: FROM_0_4,
    current: 'An unexpected error parks a run until it is retried or cancelled.',
    risk: 'An unexpected error, such as a `TypeError`, fails a run and undoes its steps.',
  },
  uniqueChildIds: {
    values: FROM_0_4,
    current: "The default id of a child workflow is unique to its parent's run.",
    risk: "The default id of a child workflow is its parent's id and its name, so two parents with the same id conflict.",
  },
  retentionOfEndedRuns: {
    values: FROM_0_4,
    current: "Lowering a workflow's `retention` also applies to the runs that have ended.",
    risk: 'A run that has ended keeps the `retention` that its workflow had at that time.',
  },

  // --- replicated services
  strictMemoryGuard: {
    values: FROM_0_4,
    current: 'A store that is close to its memory limit rejects writes that would make it grow.',
    risk: 'A store that is close to its memory limit accepts writes until it crashes.',
  },
  strictDhtQuorums: {
    values: FROM_0_4,
    current: "A DHT with `conflicts: 'last-writer'` counts only a key's own replicas, unless you set `sloppy: true`.",
    risk: "While a DHT's replicas are slow or down, a write can succeed without them, and an earlier write can replace it.",
  },
  rareDhtProbes: {
    values: FROM_0_4,
    current:
      'Outside a cluster, each member of a healthy, idle DHT probes another every 25 seconds, unless you set `probeInterval` or `partitionStrategy`.',
    risk: 'Each member of an idle DHT on threads probes another every second. That finds a hung member sooner, and uses more CPU time.',
  },
  rejectsOlderCopy: {
    values: FROM_0_4,
    current:
      'A member of a `defineService` service is rejected if its store is an older copy, unless its core has `rejectsOlderCopy: false`.',
    risk: 'A member whose core has no `rebuild` runs on an older copy of its store, and forgets what it has acknowledged since.',
  },
  rejectsPrivateExclusion: {
    values: FROM_0_4,
    current: 'In a cluster, locks and sagas need `processes` or `local: true`.',
    risk: 'In a cluster, a lock or saga service without `processes` is private to its process. Two processes can hold the same lock, or run the same saga.',
  },
  restoreRaisesCounters: {
    values: FROM_0_4,
    current:
      '`raft.restore` raises revisions and fencing tokens. It runs without a system, so it takes `defaults` itself.',
    risk: 'After `raft.restore`, a group repeats the revisions and fencing tokens that it issued after the backup.',
  },

  // --- the gateway
  gatewayReportsGaps: {
    values: FROM_0_4,
    current:
      'A handler that a client reads with `follow` fails with TROUPE_WEB_STREAM_GAP if values may have been lost.',
    risk: 'A handler that a client reads with `follow` starts again after a restart or a move. Values in between are missed.',
  },
  clientUsesSession: {
    values: FROM_0_4,
    current:
      "The calls and streams of a gateway's client share a session, which keeps their order and reports gaps. Pass `defaults` to `createClient`.",
    risk: "Each call of a gateway's client is a request of its own, so a retried call can overwrite a later one. The client logs no warning.",
  },
  gatewayLimitsCalls: {
    values: FROM_0_4,
    current:
      "A gateway accepts 200 calls a second from each user's sessions. Calls may wait with 16 MiB for each user, and 64 MiB in all.",
    risk: 'Unless `limits` says so, a gateway limits neither the rate of calls in a session nor the bytes of waiting calls, which can exhaust the heap.',
  },

  // --- protocol cores

  // --- simulations
  separateSimulatedGlobals: {
    values: FROM_0_4,
    current: 'The globals that a loaded module sets end with its simulated process. Read them inside `world.call`.',
    risk: 'Simulated processes share their globals, which survive a kill. The report names those that a run has created.',
  },
  simulationGuardsOpenFiles: {
    values: FROM_0_4,
    current: 'A simulated run fails if it writes to a file that was opened before the run.',
    risk: 'In a simulated run, `fs.writeSync` changes a real file that was opened before the run.',
  },
  inconclusiveSimulationFails: {
    values: FROM_0_4,
    current:
      'A simulation of processes fails if its clients ran and no operation succeeded. Set `defaults` in its definition.',
    risk: 'A simulation in which no operation succeeded is reported as inconclusive, but does not fail.',
  },
} as const satisfies Readonly<Record<string, Behaviour>>;

/** The name of a row in the table of defaults. */
export type BehaviourName = keyof typeof BEHAVIOURS;

/** The values that a behaviour has in any release. */
export type BehaviourValue<N extends BehaviourName> = (typeof BEHAVIOURS)[N]['values'][DefaultsRelease];
