# promtool test rules alerts-test.yml
#
# Each check lists all alerts that fire at that time, so it also shows that the others are quiet.
# A series has one sample a minute.
rule_files: [alerts.yml]
evaluation_interval: 30s

tests:
  - name: a healthy cluster near all thresholds is quiet
    interval: 1m
    input_series:
      - {series: 'up{job="kraft",cluster="a",instance="1"}', values: 1x60}
      - {series: 'up{job="kraft",cluster="a",instance="2"}', values: 1x60}
      - {series: 'up{job="other",cluster="b",instance="9"}', values: 0x60}
      - {series: 'kraft_groups{cluster="a",instance="1"}', values: 9x60}
      - {series: 'kraft_peer_alive{cluster="a",instance="1",peer="2"}', values: 1x60}
      - {series: 'kraft_groups_incomplete{cluster="a",instance="1"}', values: 0x60}
      - {series: 'kraft_groups_troubled{cluster="a",instance="1",reason="leaderless"}', values: 0x60}
      - {series: 'kraft_groups_troubled{cluster="a",instance="1",reason="diverged"}', values: 0x60}
      - {series: 'kraft_groups_troubled{cluster="a",instance="1",reason="halted"}', values: 0x60}
      - {series: 'kraft_leader_changes_total{cluster="a",instance="1"}', values: 0+1x60}
      - {series: 'kraft_requests_total{cluster="a",service="kv",outcome="ok"}', values: 0+96x60}
      - {series: 'kraft_requests_total{cluster="a",service="kv",outcome="error"}', values: 0+4x60}
      - {series: 'kraft_replication_lag_seconds{cluster="a",instance="1",peer="2"}', values: 0.9x60}
      - {series: 'kraft_imbalance_ratio{cluster="a",instance="1",kind="leaders"}', values: 0.2x60}
      - {series: 'kraft_imbalance_ratio{cluster="a",instance="1",kind="data"}', values: 0.9x60}
      - {series: 'kraft_founding_conflict{cluster="a",instance="1"}', values: 0x60}
      - {series: 'kraft_disk_free_bytes{cluster="a",instance="1"}', values: 11x60}
      - {series: 'kraft_disk_size_bytes{cluster="a",instance="1"}', values: 100x60}
      - {series: 'kraft_disk_full{cluster="a",instance="1"}', values: 0x60}
      - {series: 'kraft_disk_slow{cluster="a",instance="1"}', values: 0x60}
      - {series: 'kraft_disk_stalled{cluster="a",instance="1"}', values: 0x60}
      - {series: 'kraft_fenced{cluster="a",instance="1"}', values: 0x60}
      - {series: 'kraft_memory_data_bytes{cluster="a",instance="1"}', values: 79x60}
      - {series: 'kraft_memory_data_limit_bytes{cluster="a",instance="1"}', values: 100x60}
      - {series: 'kraft_memory_full{cluster="a",instance="1"}', values: 0x60}
      - {series: 'kraft_certificate_expiry_timestamp_seconds{cluster="a"}', values: 1296000x60}
      - {series: 'kraft_peer_clock_offset_seconds{cluster="a",instance="1",peer="2"}', values: 0.9x60}
    promql_expr_test:
      - expr: &firing count by (alertname, cluster, instance, peer) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples: []

  - name: groups without a leader fire once for the cluster
    interval: 1m
    input_series:
      - {series: 'kraft_groups_troubled{cluster="a",instance="1",reason="leaderless"}', values: 0 8 8 0}
      - {series: 'kraft_groups_troubled{cluster="a",instance="2",reason="leaderless"}', values: 0 8 8 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="KraftNoLeader",cluster="a"}', value: 1}
      - {expr: *firing, eval_time: 3m, exp_samples: []}
    alert_rule_test:
      - alertname: KraftNoLeader
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: a, severity: critical}
            exp_annotations:
              summary: "a: a node knows no leader for 8 of its groups."
              runbook_url: docs/runbook.md#a-group-has-no-leader

  - name: leaders that keep changing are a storm
    interval: 1m
    input_series:
      - {series: 'kraft_groups{cluster="a",instance="1"}', values: 9x60}
      - {series: 'kraft_leader_changes_total{cluster="a",instance="1"}', values: 0+4x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="KraftElectionStorm",cluster="a"}', value: 1}

  - name: one burst of elections is no storm
    interval: 1m
    input_series:
      - {series: 'kraft_groups{cluster="a",instance="1"}', values: 9x60}
      - {series: 'kraft_leader_changes_total{cluster="a",instance="1"}', values: 0x5 500x55}
    promql_expr_test:
      - {expr: *firing, eval_time: 7m, exp_samples: []}
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - {expr: *firing, eval_time: 17m, exp_samples: []}

  - name: a dead node is unreachable, then copies are missing, and it is not said to lag
    interval: 1m
    input_series:
      - {series: 'kraft_groups{cluster="a",instance="1"}', values: 9x60}
      - {series: 'kraft_groups{cluster="a",instance="2"}', values: 9x60}
      - {series: 'up{cluster="a",job="kraft",instance="1"}', values: 1x60}
      - {series: 'up{cluster="a",job="kraft",instance="2"}', values: 1x60}
      - {series: 'up{cluster="a",job="kraft",instance="3"}', values: 1 0x59}
      - {series: 'kraft_peer_alive{cluster="a",instance="1",peer="2"}', values: 1x60}
      - {series: 'kraft_peer_alive{cluster="a",instance="2",peer="1"}', values: 1x60}
      - {series: 'kraft_peer_alive{cluster="a",instance="1",peer="3"}', values: 1 0x59}
      - {series: 'kraft_peer_alive{cluster="a",instance="2",peer="3"}', values: 1 0x59}
      - {series: 'kraft_replication_lag_seconds{cluster="a",instance="1",peer="3"}', values: 0+60x60}
      - {series: 'kraft_groups_incomplete{cluster="a",instance="1"}', values: 0 4x59}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - expr: *firing
        eval_time: 14m
        exp_samples:
          - {labels: '{alertname="KraftNodeUnreachable",cluster="a",peer="3"}', value: 1}
      - expr: *firing
        eval_time: 17m
        exp_samples:
          - {labels: '{alertname="KraftNodeUnreachable",cluster="a",peer="3"}', value: 1}
          - {labels: '{alertname="KraftTooFewCopies",cluster="a"}', value: 1}

  - name: a node that is cut off gets no other node blamed
    interval: 1m
    input_series:
      - {series: 'kraft_groups{cluster="a",instance="1"}', values: 9x60}
      - {series: 'kraft_groups{cluster="a",instance="2"}', values: 9x60}
      - {series: 'kraft_groups{cluster="a",instance="3"}', values: 9x60}
      - {series: 'kraft_peer_alive{cluster="a",instance="1",peer="2"}', values: 1x9}
      - {series: 'kraft_peer_alive{cluster="a",instance="2",peer="1"}', values: 1x9}
      - {series: 'kraft_peer_alive{cluster="a",instance="1",peer="3"}', values: 0x9}
      - {series: 'kraft_peer_alive{cluster="a",instance="2",peer="3"}', values: 0x9}
      - {series: 'kraft_peer_alive{cluster="a",instance="3",peer="1"}', values: 0x9}
      - {series: 'kraft_peer_alive{cluster="a",instance="3",peer="2"}', values: 0x9}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="KraftNodeUnreachable",cluster="a",peer="3"}', value: 1}

  - name: a restart of one minute is quiet
    interval: 1m
    input_series:
      - {series: 'kraft_groups{cluster="a",instance="1"}', values: 9x60}
      - {series: 'kraft_peer_alive{cluster="a",instance="1",peer="2"}', values: 1 0 1x9}
      - {series: 'kraft_groups_incomplete{cluster="a",instance="1"}', values: 0 4 0x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 90s, exp_samples: []}
      - {expr: *firing, eval_time: 4m, exp_samples: []}

  - name: a node in maintenance may be away, but another one may not
    interval: 1m
    input_series:
      - {series: 'kraft_groups{cluster="a",instance="1"}', values: 9x60}
      - {series: 'kraft_peer_alive{cluster="a",instance="1",peer="2"}', values: 0x60}
      - {series: 'kraft_peer_alive{cluster="a",instance="1",peer="3"}', values: 1x10 0x49}
      - {series: 'kraft_peer_maintenance{cluster="a",instance="1",peer="2"}', values: 1x60}
      - {series: 'kraft_peer_maintenance{cluster="a",instance="1",peer="3"}', values: 0x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: count by (peer) (ALERTS{alertname="KraftNodeUnreachable",alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{peer="3"}', value: 1}

  - name: a cluster of one is quiet
    interval: 1m
    input_series:
      - {series: 'up{cluster="a",job="kraft",instance="1"}', values: 1x60}
      - {series: 'kraft_groups{cluster="a",instance="1"}', values: 9x60}
      - {series: 'kraft_groups_incomplete{cluster="a",instance="1"}', values: 8x60}
      - {series: 'kraft_leader_changes_total{cluster="a",instance="1"}', values: 9x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 60m, exp_samples: []}

  - name: a node that has left is quiet, whether it runs (3) or not (4)
    interval: 1m
    input_series:
      - {series: 'up{cluster="a",job="kraft",instance="1"}', values: 1x60}
      - {series: 'up{cluster="a",job="kraft",instance="2"}', values: 1x60}
      - {series: 'up{cluster="a",job="kraft",instance="3"}', values: 1x60}
      - {series: 'up{cluster="a",job="kraft",instance="4"}', values: 0x60}
      - {series: 'kraft_groups{cluster="a",instance="1"}', values: 9x60}
      - {series: 'kraft_groups{cluster="a",instance="2"}', values: 9x60}
      - {series: 'kraft_groups{cluster="a",instance="3"}', values: 0x60}
      - {series: 'kraft_peer_alive{cluster="a",instance="1",peer="2"}', values: 1x60}
      - {series: 'kraft_peer_alive{cluster="a",instance="2",peer="1"}', values: 1x60}
      - {series: 'kraft_peer_alive{cluster="a",instance="3",peer="1"}', values: 0x60}
      - {series: 'kraft_peer_alive{cluster="a",instance="3",peer="2"}', values: 0x60}
      - {series: 'kraft_peer_alive{cluster="a",instance="3",peer="4"}', values: 0x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 60m, exp_samples: []}

  - name: a cluster that is down fires, and another one does not hide it
    interval: 1m
    input_series:
      - {series: 'up{cluster="a",job="kraft",instance="1"}', values: 1 0x9}
      - {series: 'up{cluster="a",job="kraft",instance="2"}', values: 1 0x9}
      - {series: 'up{cluster="b",job="kraft",instance="9"}', values: 1x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="KraftClusterDown",cluster="a"}', value: 1}

  - name: a living node that is not scraped is noticed
    interval: 1m
    input_series:
      - {series: 'up{cluster="a",job="kraft",instance="1"}', values: 1x60}
      - {series: 'up{cluster="a",job="kraft",instance="2"}', values: 0x60}
      - {series: 'kraft_groups{cluster="a",instance="1"}', values: 9x60}
      - {series: 'kraft_peer_alive{cluster="a",instance="1",peer="2"}', values: 1x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="KraftNodeNotScraped",cluster="a"}', value: 1}

  - name: failing requests fire
    interval: 1m
    input_series:
      - {series: 'kraft_requests_total{cluster="a",service="kv",outcome="ok"}', values: 0+90x20}
      - {series: 'kraft_requests_total{cluster="a",service="kv",outcome="unknown"}', values: 0+10x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="KraftRequestsFailing",cluster="a"}', value: 1}

  - name: clients' errors, probes and idle services are quiet
    interval: 1m
    input_series:
      - series: 'kraft_requests_total{cluster="a",service="cluster",outcome="refused"}'
        values: 0+6x20
      - series: 'kraft_requests_total{cluster="a",service="kv",outcome="client_error"}'
        values: 0+90x20
      - {series: 'kraft_requests_total{cluster="a",service="kv",outcome="error"}', values: 0x20}
      - {series: 'kraft_requests_total{cluster="a",service="redis",outcome="error"}', values: 7x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: lag over 1 s warns, and lag over 10 s is critical
    interval: 1m
    input_series:
      - {series: 'kraft_peer_alive{cluster="a",instance="1",peer="2"}', values: 1x60}
      - {series: 'kraft_replication_lag_seconds{cluster="a",instance="1",peer="2"}', values: 2x9 11x9 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="KraftReplicationLag",cluster="a",peer="2"}', value: 1}
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="KraftReplicationLag",cluster="a",peer="2"}', value: 1}
          - {labels: '{alertname="KraftReplicationLagHigh",cluster="a",peer="2"}', value: 1}
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: an imbalance fires when it lasts
    interval: 1m
    input_series:
      - {series: 'kraft_imbalance_ratio{cluster="a",instance="1",kind="replicas"}', values: 0.21x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 29m, exp_samples: []}
      - expr: *firing
        eval_time: 31m
        exp_samples:
          - {labels: '{alertname="KraftImbalance",cluster="a"}', value: 1}

  - name: uneven shards fire if they are large and stay so, and not if small, even or split soon
    interval: 1m
    input_series:
      - {series: 'kraft_imbalance_ratio{cluster="a",instance="1",kind="data"}', values: 0.21x90}
      - {series: 'kraft_uneven_shard_bytes{cluster="a",instance="1"}', values: 67108865x90}
      - {series: 'kraft_imbalance_ratio{cluster="empty",instance="1",kind="data"}', values: 7x90}
      - {series: 'kraft_uneven_shard_bytes{cluster="empty",instance="1"}', values: 40x90}
      - {series: 'kraft_imbalance_ratio{cluster="small",instance="1",kind="data"}', values: 0.9x90}
      - {series: 'kraft_uneven_shard_bytes{cluster="small",instance="1"}', values: 67108864x90}
      - {series: 'kraft_imbalance_ratio{cluster="even",instance="1",kind="data"}', values: 0.2x90}
      - {series: 'kraft_uneven_shard_bytes{cluster="even",instance="1"}', values: 0x90}
      - {series: 'kraft_imbalance_ratio{cluster="split",instance="1",kind="data"}', values: 0.5x90}
      - {series: 'kraft_uneven_shard_bytes{cluster="split",instance="1"}', values: 7e7x30 4e7x59}
    promql_expr_test:
      - {expr: *firing, eval_time: 59m, exp_samples: []}
      - expr: *firing
        eval_time: 61m
        exp_samples:
          - {labels: '{alertname="KraftShardsUneven",cluster="a"}', value: 1}

  - name: replicas that differ fire at once, and through a change of leader
    interval: 1m
    input_series:
      - {series: 'kraft_groups_troubled{cluster="a",instance="1",reason="diverged"}', values: 0 1 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m, exp_samples: []}
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="KraftReplicasDiffer",cluster="a"}', value: 1}
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="KraftReplicasDiffer",cluster="a"}', value: 1}
      - {expr: *firing, eval_time: 8m, exp_samples: []}

  - name: a replica fires if it stays stuck, and not if it is replaced
    interval: 1m
    input_series:
      - {series: 'kraft_groups_troubled{cluster="a",instance="1",reason="halted"}', values: 1x20}
      - {series: 'kraft_groups_troubled{cluster="a",instance="2",reason="damaged"}', values: 1x4 0x15}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="KraftReplicaStuck",cluster="a",instance="1"}', value: 1}

  - name: a founding conflict fires
    interval: 1m
    input_series:
      - {series: 'kraft_founding_conflict{cluster="a",instance="1"}', values: 1x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="KraftFoundingConflict",cluster="a"}', value: 1}

  - name: a disk that fills up warns before it is full
    interval: 1m
    input_series:
      - {series: 'kraft_disk_free_bytes{cluster="a",instance="1"}', values: 9x30}
      - {series: 'kraft_disk_size_bytes{cluster="a",instance="1"}', values: 100x30}
      - {series: 'kraft_disk_full{cluster="a",instance="1"}', values: 0x19 1x10}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="KraftDiskSpaceLow",cluster="a",instance="1"}', value: 1}
      - expr: *firing
        eval_time: 22m
        exp_samples:
          - {labels: '{alertname="KraftDiskSpaceLow",cluster="a",instance="1"}', value: 1}
          - {labels: '{alertname="KraftDiskFull",cluster="a",instance="1"}', value: 1}

  - name: slow, hanging and failed disks fire
    interval: 1m
    input_series:
      - {series: 'kraft_disk_slow{cluster="a",instance="1"}', values: 1x5}
      - {series: 'kraft_disk_stalled{cluster="a",instance="1"}', values: 0x5}
      - {series: 'kraft_disk_slow{cluster="a",instance="2"}', values: 0x5}
      - {series: 'kraft_disk_stalled{cluster="a",instance="2"}', values: 1x5}
      - {series: 'kraft_fenced{cluster="a",instance="3"}', values: 0 0 1x3}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="KraftDiskSlow",cluster="a",instance="1"}', value: 1}
          - {labels: '{alertname="KraftDiskSlow",cluster="a",instance="2"}', value: 1}
          - {labels: '{alertname="KraftDiskFailed",cluster="a",instance="3"}', value: 1}

  - name: memory that fills up warns before it is full
    interval: 1m
    input_series:
      - {series: 'kraft_memory_data_bytes{cluster="a",instance="1"}', values: 81x30}
      - {series: 'kraft_memory_data_limit_bytes{cluster="a",instance="1"}', values: 100x30}
      - {series: 'kraft_kv_evictions_total{cluster="a",instance="1"}', values: 0x30}
      - {series: 'kraft_memory_full{cluster="a",instance="1"}', values: 0x19 1x10}
    promql_expr_test:
      - {expr: *firing, eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="KraftMemoryLow",cluster="a",instance="1"}', value: 1}
      - expr: *firing
        eval_time: 22m
        exp_samples:
          - {labels: '{alertname="KraftMemoryLow",cluster="a",instance="1"}', value: 1}
          - {labels: '{alertname="KraftMemoryFull",cluster="a",instance="1"}', value: 1}

  - name: a cache may be nearly full
    interval: 1m
    input_series:
      - {series: 'kraft_memory_data_bytes{cluster="a",instance="1"}', values: 91x30}
      - {series: 'kraft_memory_data_limit_bytes{cluster="a",instance="1"}', values: 100x30}
      - {series: 'kraft_kv_evictions_total{cluster="a",instance="2"}', values: 5x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 30m, exp_samples: []}

  - name: certificates with 13 days and with one day left fire
    interval: 1m
    input_series:
      - series: 'kraft_certificate_expiry_timestamp_seconds{cluster="a",instance="1"}'
        values: 1123200x20
      - series: 'kraft_certificate_expiry_timestamp_seconds{cluster="a",instance="2"}'
        values: 86400x20
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="KraftCertificateExpiring",cluster="a",instance="1"}', value: 1}
          - {labels: '{alertname="KraftCertificateExpiring",cluster="a",instance="2"}', value: 1}
          - {labels: '{alertname="KraftCertificateAboutToExpire",cluster="a",instance="2"}', value: 1}

  - name: only the node with the wrong clock is named
    interval: 1m
    input_series:
      - {series: 'kraft_peer_clock_offset_seconds{cluster="a",instance="1",peer="2"}', values: 0x20}
      - {series: 'kraft_peer_clock_offset_seconds{cluster="a",instance="2",peer="1"}', values: 0x20}
      - {series: 'kraft_peer_clock_offset_seconds{cluster="a",instance="1",peer="3"}', values: -5x20}
      - {series: 'kraft_peer_clock_offset_seconds{cluster="a",instance="2",peer="3"}', values: -5x20}
      - {series: 'kraft_peer_clock_offset_seconds{cluster="a",instance="3",peer="1"}', values: 5x20}
      - {series: 'kraft_peer_clock_offset_seconds{cluster="a",instance="3",peer="2"}', values: 5x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="KraftClockOff",cluster="a",peer="3"}', value: 1}
