# Alert rules for Kraft. They need the job `kraft` and the label `cluster`: see prometheus.yml.
# `critical`: clients are affected or data is at risk. `warning`: it can wait for the morning.
groups:
  - name: kraft-availability
    rules:
      # A node also counts the groups whose replicas are all down, and not those that are being founded.
      - alert: KraftNoLeader
        expr: max by (cluster) (kraft_groups_troubled{reason="leaderless"}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: a node knows no leader for {{ $value }} of its groups."
          runbook_url: docs/runbook.md#a-group-has-no-leader

      # With three copies, that is three changes for each group. A rolling restart needs about two.
      # `for` is longer than the window, so one burst never fires.
      - alert: KraftElectionStorm
        expr: |
          sum by (cluster) (increase(kraft_leader_changes_total[5m]))
            > sum by (cluster) (kraft_groups)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.cluster }}: leaders changed {{ $value | printf "%.0f" }} times in 5 minutes.
          runbook_url: docs/runbook.md#leaders-keep-changing

      # Most of the others must agree, because a node that is cut off blames all of them. Nodes
      # without groups aren't asked: one that has left doesn't learn of later changes. A node in
      # maintenance is expected to be away.
      - alert: KraftNodeUnreachable
        expr: |
          avg by (cluster, peer) (kraft_peer_alive and on (cluster, instance) kraft_groups > 0)
            < 0.5
            unless on (cluster, peer) (kraft_peer_maintenance == 1)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the other nodes don't hear node {{ $labels.peer }}."
          runbook_url: docs/runbook.md#a-node-is-down

      - alert: KraftClusterDown
        expr: max by (cluster) (up{job="kraft"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: Prometheus can't scrape any node."
          runbook_url: docs/runbook.md#prometheus-misses-nodes

      # Not `up == 0`, which would also fire for a node that has left and is still a target.
      - alert: KraftNodeNotScraped
        expr: |
          max by (cluster) (sum by (cluster, instance) (kraft_peer_alive)) + 1
            - sum by (cluster) (up{job="kraft"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: Prometheus misses {{ $value }} of the living nodes."
          runbook_url: docs/runbook.md#prometheus-misses-nodes

      # The service `cluster` has the probes, which fail for ever on a node that has left.
      - alert: KraftRequestsFailing
        expr: |
          sum by (cluster, service) (
            rate(kraft_requests_total{service!="cluster", outcome=~"refused|unknown|error"}[2m])
          ) / sum by (cluster, service) (rate(kraft_requests_total[2m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.cluster }}: {{ $value | humanizePercentage }} of the requests to
            {{ $labels.service }} fail.
          runbook_url: docs/runbook.md#requests-fail

  - name: kraft-replication
    rules:
      # A dead peer's lag grows too, but it has an alert of its own.
      - alert: KraftReplicationLag
        expr: max by (cluster, peer) (kraft_replication_lag_seconds and kraft_peer_alive == 1) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.cluster }}: node {{ $labels.peer }} is {{ $value | humanizeDuration }} behind.
          runbook_url: docs/runbook.md#a-replica-is-behind

      - alert: KraftReplicationLagHigh
        expr: max by (cluster, peer) (kraft_replication_lag_seconds and kraft_peer_alive == 1) > 10
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.cluster }}: node {{ $labels.peer }} is {{ $value | humanizeDuration }} behind.
          runbook_url: docs/runbook.md#a-replica-is-behind

      # Placement replaces a dead node's replicas after five minutes, and needs time to copy them.
      # A cluster of one has no peers, and can't have more copies.
      - alert: KraftTooFewCopies
        expr: |
          sum by (cluster) (kraft_groups_incomplete and on (cluster, instance) kraft_peer_alive) > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: groups with too few living replicas: {{ $value }}."
          runbook_url: docs/runbook.md#a-group-has-too-few-replicas

      # Groups differ in size after every split, so kind="data" has a rule of its own.
      - alert: KraftImbalance
        expr: max by (cluster, kind) (kraft_imbalance_ratio{kind=~"leaders|replicas"}) > 0.2
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.cluster }}: a node has {{ $value | humanizePercentage }} more
            {{ $labels.kind }} than its share.
          runbook_url: docs/runbook.md#the-load-is-uneven

      # Groups below the split size, which is 64 MiB by default, differ by design.
      - alert: KraftShardsUneven
        expr: |
          max by (cluster) (
            kraft_imbalance_ratio{kind="data"} > 0.2
              and on (cluster, instance) kraft_uneven_shard_bytes > 64 * 1024 * 1024
          )
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: a large shard exceeds the mean of its keyspace by over 20 %."
          runbook_url: docs/runbook.md#shards-differ-in-size

      # Only a group's leader knows. The window keeps the alert up while leaders change.
      - alert: KraftReplicasDiffer
        expr: max by (cluster) (max_over_time(kraft_groups_troubled{reason="diverged"}[5m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: the replicas of a group have different states."
          runbook_url: docs/runbook.md#the-replicas-of-a-group-differ

      - alert: KraftReplicaStuck
        expr: kraft_groups_troubled{reason=~"halted|unrestored|damaged|divided"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} groups are {{ $labels.reason }}."
          runbook_url: docs/runbook.md#a-replica-cant-serve

      - alert: KraftFoundingConflict
        expr: max by (cluster) (kraft_founding_conflict) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: the nodes disagree about how the cluster was founded."
          runbook_url: docs/runbook.md#nodes-were-founded-differently

  - name: kraft-machines
    rules:
      - alert: KraftDiskSpaceLow
        expr: kraft_disk_free_bytes / kraft_disk_size_bytes < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanizePercentage }} of the disk is free."
          runbook_url: docs/runbook.md#the-disk-is-full

      - alert: KraftDiskFull
        expr: kraft_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the disk is full."
          runbook_url: docs/runbook.md#the-disk-is-full

      - alert: KraftDiskSlow
        expr: kraft_disk_slow + kraft_disk_stalled > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the disk is slow, or hangs."
          runbook_url: docs/runbook.md#the-disk-is-slow-or-hangs

      - alert: KraftDiskFailed
        expr: kraft_fenced == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the disk failed, and the node has stopped."
          runbook_url: docs/runbook.md#a-node-exits-with-74

      # A cache is meant to be nearly full. A cluster that has evicted keys is one.
      - alert: KraftMemoryLow
        expr: |
          kraft_memory_data_bytes / kraft_memory_data_limit_bytes > 0.8
            unless on (cluster) kraft_kv_evictions_total > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }}: data takes {{ $value | humanizePercentage }} of the memory
            that it may use.
          runbook_url: docs/runbook.md#the-memory-is-full

      - alert: KraftMemoryFull
        expr: kraft_memory_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: memory is full, and writes that add data are refused."
          runbook_url: docs/runbook.md#the-memory-is-full

      - alert: KraftCertificateExpiring
        expr: kraft_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the certificate has less than 14 days left."
          runbook_url: docs/runbook.md#a-certificate-expires

      - alert: KraftCertificateAboutToExpire
        expr: kraft_certificate_expiry_timestamp_seconds - time() < 2 * 86400
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the certificate has less than two days left."
          runbook_url: docs/runbook.md#a-certificate-expires

      # A node with a wrong clock finds all others wrong, so all of them must agree.
      - alert: KraftClockOff
        expr: min by (cluster, peer) (abs(kraft_peer_clock_offset_seconds)) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.cluster }}: the clock of node {{ $labels.peer }} is off by
            {{ $value | humanizeDuration }}.
          runbook_url: docs/runbook.md#a-clock-is-off
