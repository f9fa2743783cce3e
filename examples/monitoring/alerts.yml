# Prometheus alert rules for Troupe. They assume that the processes of one cluster share a `job` label, and that the job
# is named `troupe`. The thresholds are starting points: adjust them to your load.
groups:
  - name: troupe-processes
    rules:
      - alert: TroupeProcessDown
        expr: up{job="troupe"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer."
          remedy: "Read the process's health report and log."
      - alert: TroupeProcessNotReady
        expr: troupe_health_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not ready."
          remedy: "Read the process's health report and log."
      - alert: TroupeBrokerDisconnected
        expr: min by (job, instance) (troupe_health_part_ok{type="broker"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has lost its broker, or is not in the membership view."
          remedy: "Check NATS or PostgreSQL. See docs/guides/deployments.md."
      - alert: TroupeStoreFailing
        expr: min by (job, instance, name) (troupe_health_part_ok{type="store"}) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The store {{ $labels.name }} of {{ $labels.instance }} is failing."
          remedy: "Free or enlarge the disk, or check the database."
      - alert: TroupeHandlersStuck
        expr: sum by (job, instance, kind) (troupe_handlers_stuck) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has stuck {{ $labels.kind }} handlers."
          remedy: "Find the handler in the health report."
      - alert: TroupeHandlerErrors
        expr: |
          sum by (job, definition) (rate(troupe_handler_errors_total[5m]))
            / sum by (job, definition) (rate(troupe_handler_duration_seconds_count[5m])) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "More than 5% of the handler calls of {{ $labels.definition }} throw."
          remedy: "Find the handler by the `handler` label of troupe_handler_errors_total."

  # Each process reports its own view of a group. The best view counts, because one process may be cut off.
  - name: troupe-groups
    rules:
      - alert: TroupeGroupWithoutMajority
        expr: max by (job, kind, name) (troupe_group_has_majority) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The {{ $labels.kind }} group {{ $labels.name }} has no majority."
          remedy: "Start the missing processes, or replace them. See docs/guides/operations.md#members."
      - alert: TroupeGroupWithoutLeader
        expr: |
          max by (job, kind, name) (troupe_group_has_leader) == 0
            unless max by (job, kind, name) (troupe_group_has_majority) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The {{ $labels.kind }} group {{ $labels.name }} has no leader."
          remedy: "Look for blocked threads, slow disks and slow links."
      - alert: TroupeMemberUnavailable
        expr: min by (job, kind, name) (troupe_group_members - troupe_group_members_available) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.kind }} group {{ $labels.name }} has unavailable members."
          remedy: "Start the missing processes, or replace them. See docs/guides/operations.md#members."
      - alert: TroupeFrequentLeaderChanges
        expr: max by (job, kind, name) (increase(troupe_group_leader_changes_total[15m])) > 5
        labels: { severity: warning }
        annotations:
          summary: "The leader of {{ $labels.name }} has changed more than 5 times in 15 minutes."
          remedy: "Look for blocked threads, slow disks and slow links."
      - alert: TroupeSlowCommits
        expr: histogram_quantile(0.99, sum by (job, kind, name, le) (rate(troupe_commit_duration_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "More than 1% of the commits of {{ $labels.name }} take longer than 0.5 s."
          remedy: "Check the disks and links of the members, and the load."
      - alert: TroupeReplicationLag
        expr: max by (job, kind, name, member) (troupe_replication_lag) > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The member {{ $labels.member }} of {{ $labels.name }} is more than 10,000 entries behind."
          remedy: "Check the disks and links of the members, and the load."
      # Use about 80% of the size of the volume.
      - alert: TroupeStoresLarge
        expr: sum by (job, instance) (troupe_store_size_bytes) > 8e9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The stores of {{ $labels.instance }} hold more than 8 GB."
          remedy: "Free or enlarge the disk, or check the database."

  - name: troupe-services
    rules:
      - alert: TroupeShardsWithoutOwner
        expr: min by (job, name) (troupe_entity_shards_unowned) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Some entities of {{ $labels.name }} cannot be reached."
          remedy: "Check the entity store, and look for stuck handlers."
      - alert: TroupeRemindersLate
        expr: |
          max by (job, name) (troupe_entity_reminder_overdue_seconds) > 60
            or histogram_quantile(0.99, sum by (job, name, le) (rate(troupe_entity_reminder_delay_seconds_bucket[5m]))) > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Reminders of {{ $labels.name }} are more than a minute late."
          remedy: "Check the entity store, and look for stuck handlers."
      - alert: TroupeQueueBacklogOld
        expr: |
          max by (job, name, queue) (troupe_queue_oldest_age_seconds) > 300
            unless max by (job, name, queue) (troupe_queue_paused) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A message of {{ $labels.queue }} has waited more than five minutes for a consumer."
          remedy: "Check the consumers, and repair the queue. See docs/guides/queues.md#inspect-and-repair."
      - alert: TroupeQueueDeadLetters
        expr: max by (job, name, queue) (troupe_queue_messages{state="dead"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.queue }} has dead letters. Requeue or discard them."
          remedy: "Check the consumers, and repair the queue. See docs/guides/queues.md#inspect-and-repair."
      - alert: TroupeWorkflowsParked
        expr: max by (job, name, workflow) (troupe_workflow_parked) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Runs of {{ $labels.workflow }} are parked."
          remedy: "Fix the cause, and retry the runs. See docs/guides/workflows.md#parked-runs."
      - alert: TroupeSagasParked
        expr: sum by (job, name) (troupe_saga_parked) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Sagas of {{ $labels.name }} are parked."
          remedy: "Retry or resolve the steps. See docs/guides/transactions.md#parked-steps."
      - alert: TroupeLongLockWaits
        expr: histogram_quantile(0.99, sum by (job, name, le) (rate(troupe_lock_wait_duration_seconds_bucket[5m]))) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "More than 1% of the waits for the locks {{ $labels.name }} take longer than 5 s."
          remedy: "Find the holder with `locks.info(key)`."
      - alert: TroupeCacheMisses
        expr: |
          sum by (job, name) (rate(troupe_cache_misses_total[5m]))
            > sum by (job, name) (rate(troupe_cache_hits_total[5m])) + 1
        for: 10m
        labels: { severity: info }
        annotations:
          summary: "Most reads of the cache {{ $labels.name }} miss."
          remedy: "Raise the cache's size or TTL."
      - alert: TroupePartitionsLost
        expr: max by (job, name) (troupe_dht_lost_partitions) > 0
        labels: { severity: critical }
        annotations:
          summary: "The DHT {{ $labels.name }} has lost every replica of a partition."
          remedy: "Follow docs/guides/dht.md#lost-files."
