# Run with `promtool test rules alerts.test.yml`. In each test, the alert must fire for the `bad` series and for nothing else.
rule_files: [alerts.yml]
tests:
  - name: TroupeProcessDown
    interval: 1m
    input_series:
      - { series: 'up{job="troupe",instance="bad"}', values: '0x20' }
      - { series: 'up{job="troupe",instance="good"}', values: '1x13 0 1x5' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeProcessDown",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeProcessDown",alertstate="firing",severity="warning",job="troupe",instance="bad"}'
            value: 1
  - name: TroupeProcessNotReady
    interval: 1m
    input_series:
      - { series: 'troupe_health_ready{job="troupe",instance="bad"}', values: '0x20' }
      - { series: 'troupe_health_ready{job="troupe",instance="good"}', values: '1x11 0x8' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeProcessNotReady",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeProcessNotReady",alertstate="firing",severity="warning",job="troupe",instance="bad"}'
            value: 1
  - name: TroupeBrokerDisconnected
    interval: 1m
    input_series:
      - { series: 'troupe_health_part_ok{job="troupe",type="broker",instance="bad"}', values: '0x20' }
      - { series: 'troupe_health_part_ok{job="troupe",type="broker",instance="good"}', values: '1x20' }
      - { series: 'troupe_health_part_ok{job="troupe",type="group",instance="good"}', values: '0x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeBrokerDisconnected",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeBrokerDisconnected",alertstate="firing",severity="critical",job="troupe",instance="bad"}'
            value: 1
  - name: TroupeStoreFailing
    interval: 1m
    input_series:
      - { series: 'troupe_health_part_ok{job="troupe",type="store",instance="a",name="bad"}', values: '0x20' }
      - { series: 'troupe_health_part_ok{job="troupe",type="store",instance="a",name="good"}', values: '1x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeStoreFailing",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeStoreFailing",alertstate="firing",severity="critical",job="troupe",instance="a",name="bad"}'
            value: 1
  - name: TroupeHandlersStuck
    interval: 1m
    input_series:
      - { series: 'troupe_handlers_stuck{job="troupe",kind="entity",instance="bad"}', values: '1x20' }
      - { series: 'troupe_handlers_stuck{job="troupe",kind="entity",instance="good"}', values: '0x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeHandlersStuck",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeHandlersStuck",alertstate="firing",severity="warning",job="troupe",instance="bad",kind="entity"}'
            value: 1
  - name: TroupeHandlerErrors
    interval: 1m
    input_series:
      - { series: 'troupe_handler_errors_total{job="troupe",definition="bad"}', values: '0+6x20' }
      - { series: 'troupe_handler_errors_total{job="troupe",definition="good"}', values: '0+4x20' }
      - { series: 'troupe_handler_duration_seconds_count{job="troupe",definition="bad"}', values: '0+100x20' }
      - { series: 'troupe_handler_duration_seconds_count{job="troupe",definition="good"}', values: '0+100x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeHandlerErrors",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeHandlerErrors",alertstate="firing",severity="warning",job="troupe",definition="bad"}'
            value: 1
  - name: TroupeGroupWithoutMajority
    interval: 1m
    input_series:
      - { series: 'troupe_group_has_majority{job="troupe",kind="raft",name="bad",instance="a"}', values: '0x20' }
      - { series: 'troupe_group_has_majority{job="troupe",kind="raft",name="good",instance="a"}', values: '0x20' }
      - { series: 'troupe_group_has_majority{job="troupe",kind="raft",name="good",instance="b"}', values: '1x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeGroupWithoutMajority",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeGroupWithoutMajority",alertstate="firing",severity="critical",job="troupe",kind="raft",name="bad"}'
            value: 1
  - name: TroupeGroupWithoutLeader
    interval: 1m
    input_series:
      - { series: 'troupe_group_has_leader{job="troupe",kind="raft",name="bad",instance="a"}', values: '0x20' }
      - { series: 'troupe_group_has_leader{job="troupe",kind="raft",name="good",instance="a"}', values: '0x20' }
      - { series: 'troupe_group_has_leader{job="troupe",kind="raft",name="good",instance="b"}', values: '1x20' }
      - { series: 'troupe_group_has_leader{job="troupe",kind="raft",name="minority"}', values: '0x20' }
      - { series: 'troupe_group_has_majority{job="troupe",kind="raft",name="minority"}', values: '0x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeGroupWithoutLeader",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeGroupWithoutLeader",alertstate="firing",severity="critical",job="troupe",kind="raft",name="bad"}'
            value: 1
  - name: TroupeMemberUnavailable
    interval: 1m
    input_series:
      - { series: 'troupe_group_members{job="troupe",kind="raft",name="bad"}', values: '3x20' }
      - { series: 'troupe_group_members{job="troupe",kind="raft",name="good"}', values: '3x20' }
      - { series: 'troupe_group_members_available{job="troupe",kind="raft",name="bad"}', values: '2x20' }
      - { series: 'troupe_group_members_available{job="troupe",kind="raft",name="good"}', values: '3x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeMemberUnavailable",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeMemberUnavailable",alertstate="firing",severity="warning",job="troupe",kind="raft",name="bad"}'
            value: 1
  - name: TroupeFrequentLeaderChanges
    interval: 1m
    input_series:
      - { series: 'troupe_group_leader_changes_total{job="troupe",kind="raft",name="bad"}', values: '0+1x20' }
      - { series: 'troupe_group_leader_changes_total{job="troupe",kind="raft",name="good"}', values: '0x10 3x10' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeFrequentLeaderChanges",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeFrequentLeaderChanges",alertstate="firing",severity="warning",job="troupe",kind="raft",name="bad"}'
            value: 1
  - name: TroupeSlowCommits
    interval: 1m
    input_series:
      - { series: 'troupe_commit_duration_seconds_bucket{job="troupe",kind="raft",name="bad",le="0.5"}', values: '0+0x20' }
      - { series: 'troupe_commit_duration_seconds_bucket{job="troupe",kind="raft",name="bad",le="1"}', values: '0+60x20' }
      - { series: 'troupe_commit_duration_seconds_bucket{job="troupe",kind="raft",name="bad",le="+Inf"}', values: '0+60x20' }
      - { series: 'troupe_commit_duration_seconds_bucket{job="troupe",kind="raft",name="good",le="0.5"}', values: '0+60x20' }
      - { series: 'troupe_commit_duration_seconds_bucket{job="troupe",kind="raft",name="good",le="1"}', values: '0+60x20' }
      - { series: 'troupe_commit_duration_seconds_bucket{job="troupe",kind="raft",name="good",le="+Inf"}', values: '0+60x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeSlowCommits",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeSlowCommits",alertstate="firing",severity="warning",job="troupe",kind="raft",name="bad"}'
            value: 1
  - name: TroupeReplicationLag
    interval: 1m
    input_series:
      - { series: 'troupe_replication_lag{job="troupe",kind="raft",name="store",member="bad"}', values: '20000x20' }
      - { series: 'troupe_replication_lag{job="troupe",kind="raft",name="store",member="good"}', values: '5000x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeReplicationLag",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeReplicationLag",alertstate="firing",severity="warning",job="troupe",kind="raft",name="store",member="bad"}'
            value: 1
  - name: TroupeStoresLarge
    interval: 1m
    input_series:
      - { series: 'troupe_store_size_bytes{job="troupe",name="a",instance="bad"}', values: '5e9x20' }
      - { series: 'troupe_store_size_bytes{job="troupe",name="a",instance="good"}', values: '5e9x20' }
      - { series: 'troupe_store_size_bytes{job="troupe",name="b",instance="bad"}', values: '5e9x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeStoresLarge",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeStoresLarge",alertstate="firing",severity="warning",job="troupe",instance="bad"}'
            value: 1
  - name: TroupeShardsWithoutOwner
    interval: 1m
    input_series:
      - { series: 'troupe_entity_shards_unowned{job="troupe",name="bad"}', values: '85x20' }
      - { series: 'troupe_entity_shards_unowned{job="troupe",name="good"}', values: '0x13 85 0x5' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeShardsWithoutOwner",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeShardsWithoutOwner",alertstate="firing",severity="critical",job="troupe",name="bad"}'
            value: 1
  - name: TroupeRemindersLate
    interval: 1m
    input_series:
      - { series: 'troupe_entity_reminder_overdue_seconds{job="troupe",name="bad"}', values: '0+60x20' }
      - { series: 'troupe_entity_reminder_overdue_seconds{job="troupe",name="good"}', values: '5x20' }
      - { series: 'troupe_entity_reminder_delay_seconds_bucket{job="troupe",name="bad-too",le="60"}', values: '0x20' }
      - { series: 'troupe_entity_reminder_delay_seconds_bucket{job="troupe",name="bad-too",le="300"}', values: '0+60x20' }
      - { series: 'troupe_entity_reminder_delay_seconds_bucket{job="troupe",name="bad-too",le="+Inf"}', values: '0+60x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeRemindersLate",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeRemindersLate",alertstate="firing",severity="warning",job="troupe",name="bad"}'
            value: 1
          - labels: 'ALERTS{alertname="TroupeRemindersLate",alertstate="firing",severity="warning",job="troupe",name="bad-too"}'
            value: 1
  - name: TroupeQueueBacklogOld
    interval: 1m
    input_series:
      - { series: 'troupe_queue_oldest_age_seconds{job="troupe",name="app",queue="bad"}', values: '600x20' }
      - { series: 'troupe_queue_oldest_age_seconds{job="troupe",name="app",queue="good"}', values: '5x20' }
      - { series: 'troupe_queue_oldest_age_seconds{job="troupe",name="app",queue="paused"}', values: '600x20' }
      - { series: 'troupe_queue_paused{job="troupe",name="app",queue="paused"}', values: '1x20' }
      - { series: 'troupe_queue_paused{job="troupe",name="app",queue="bad"}', values: '0x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeQueueBacklogOld",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeQueueBacklogOld",alertstate="firing",severity="warning",job="troupe",name="app",queue="bad"}'
            value: 1
  - name: TroupeQueueDeadLetters
    interval: 1m
    input_series:
      - { series: 'troupe_queue_messages{job="troupe",name="app",queue="bad",state="dead"}', values: '1x20' }
      - { series: 'troupe_queue_messages{job="troupe",name="app",queue="good",state="dead"}', values: '0x20' }
      - { series: 'troupe_queue_messages{job="troupe",name="app",queue="good",state="ready"}', values: '9x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeQueueDeadLetters",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeQueueDeadLetters",alertstate="firing",severity="warning",job="troupe",name="app",queue="bad"}'
            value: 1
  - name: TroupeWorkflowsParked
    interval: 1m
    input_series:
      - { series: 'troupe_workflow_parked{job="troupe",name="app",workflow="bad"}', values: '1x20' }
      - { series: 'troupe_workflow_parked{job="troupe",name="app",workflow="good"}', values: '0x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeWorkflowsParked",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeWorkflowsParked",alertstate="firing",severity="warning",job="troupe",name="app",workflow="bad"}'
            value: 1
  - name: TroupeSagasParked
    interval: 1m
    input_series:
      - { series: 'troupe_saga_parked{job="troupe",name="bad"}', values: '1x20' }
      - { series: 'troupe_saga_parked{job="troupe",name="good"}', values: '0x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeSagasParked",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeSagasParked",alertstate="firing",severity="warning",job="troupe",name="bad"}'
            value: 1
  - name: TroupeLongLockWaits
    interval: 1m
    input_series:
      - { series: 'troupe_lock_wait_duration_seconds_bucket{job="troupe",name="bad",le="5"}', values: '0+0x20' }
      - { series: 'troupe_lock_wait_duration_seconds_bucket{job="troupe",name="bad",le="10"}', values: '0+60x20' }
      - { series: 'troupe_lock_wait_duration_seconds_bucket{job="troupe",name="bad",le="+Inf"}', values: '0+60x20' }
      - { series: 'troupe_lock_wait_duration_seconds_bucket{job="troupe",name="good",le="5"}', values: '0+60x20' }
      - { series: 'troupe_lock_wait_duration_seconds_bucket{job="troupe",name="good",le="10"}', values: '0+60x20' }
      - { series: 'troupe_lock_wait_duration_seconds_bucket{job="troupe",name="good",le="+Inf"}', values: '0+60x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeLongLockWaits",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeLongLockWaits",alertstate="firing",severity="warning",job="troupe",name="bad"}'
            value: 1
  - name: TroupeCacheMisses
    interval: 1m
    input_series:
      - { series: 'troupe_cache_misses_total{job="troupe",name="bad"}', values: '0+600x20' }
      - { series: 'troupe_cache_misses_total{job="troupe",name="good"}', values: '0+600x20' }
      - { series: 'troupe_cache_hits_total{job="troupe",name="bad"}', values: '0+60x20' }
      - { series: 'troupe_cache_hits_total{job="troupe",name="good"}', values: '0+6000x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupeCacheMisses",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupeCacheMisses",alertstate="firing",severity="info",job="troupe",name="bad"}'
            value: 1
  - name: TroupePartitionsLost
    interval: 1m
    input_series:
      - { series: 'troupe_dht_lost_partitions{job="troupe",name="bad"}', values: '1x20' }
      - { series: 'troupe_dht_lost_partitions{job="troupe",name="good"}', values: '0x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="TroupePartitionsLost",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="TroupePartitionsLost",alertstate="firing",severity="critical",job="troupe",name="bad"}'
            value: 1
