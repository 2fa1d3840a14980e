# Every manager reports the state of the cluster, so that `max` takes it once.
groups:
  # The entries of `drover why`, with their own severity. Some rules of the other groups have the same causes.
  - name: problems
    rules:
      - alert: Problem
        expr: max by (kind, severity, object, name, stack) (drover_problem_start_timestamp_seconds) > 0
        for: 1m
        annotations:
          summary: "{{ $labels.object }} {{ $labels.name }} has the problem {{ $labels.kind }}: see `drover why`"
      - alert: ProblemsUnknown
        expr: (max(drover_problems_complete) or vector(0)) < 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No manager reports a complete list of problems: see `drover why`"

  - name: cluster
    rules:
      - alert: NodeDown
        expr: max by (node) (drover_node_up) < 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.node }} sends no heartbeats
      - alert: NoLeader
        expr: sum(drover_raft_is_leader) < 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No manager leads the cluster, which cannot be changed until one does
          runbook: /usr/share/doc/drover/docs/repair/lost-quorum.md
      - alert: SlowChanges
        expr: histogram_quantile(0.99, sum by (le) (rate(drover_raft_proposal_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Changes of the cluster take {{ $value | humanizeDuration }}; check disks and network of the managers
      - alert: BackupOverdue
        expr: (time() - drover_backup_last_success_timestamp_seconds) / drover_backup_interval_seconds > 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The scheduled backup on {{ $labels.node }} is overdue: see `drover info` there"
          runbook: /usr/share/doc/drover/docs/operate/backup-and-recovery.md

  - name: services
    rules:
      - alert: ServiceIncomplete
        expr: max by (service) (drover_service_replicas_running) / max by (service) (drover_service_replicas_desired) < 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service }} lacks replicas: see `drover service why {{ $labels.service }}`"
      - alert: ServiceRestarts
        expr: max by (service) (increase(drover_service_restarts_total[10m])) > 3
        labels: { severity: warning }
        annotations:
          summary: Tasks of {{ $labels.service }} end again and again
      - alert: UpdatePaused
        expr: max by (service, state) (drover_service_update_state{state=~".*paused"}) > 0
        labels: { severity: warning }
        annotations:
          summary: The update of {{ $labels.service }} has failed and is paused
      - alert: ScheduledJobFailed
        expr: max by (service) (drover_job_last_run_failed) > 0
        labels: { severity: warning }
        annotations:
          summary: "The last run of {{ $labels.service }} has failed: see `drover service ps {{ $labels.service }}`"
          runbook: /usr/share/doc/drover/docs/deploy/scheduled-jobs.md
      # A run that hangs does not fail: it is replaced, or later ones are skipped.
      - alert: ScheduledJobSkipped
        expr: max by (service, state) (increase(drover_job_runs_total{state=~"skipped|replaced"}[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Runs of {{ $labels.service }} were {{ $labels.state }}: see `drover service ps {{ $labels.service }}`"
          runbook: /usr/share/doc/drover/docs/deploy/scheduled-jobs.md
      # Even a certificate of six days is renewed before this. `Problem` reports failed renewals earlier.
      - alert: CertificateExpires
        expr: (max by (host) (drover_route_certificate_expiry_timestamp_seconds > 0) - time()) / 86400 < 2
        labels: { severity: critical }
        annotations:
          summary: "The certificate of {{ $labels.host }} has less than two days left: see `drover route ls`"
      - alert: RequestErrors
        expr: >-
          sum by (service) (rate(drover_ingress_requests_total{code=~"5.."}[5m]))
          / sum by (service) (rate(drover_ingress_requests_total[5m])) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.service }} fail"
      - alert: RequestsSlow
        # The comparison with the past spares services whose requests always take long.
        expr: >-
          histogram_quantile(0.5, sum by (service, le) (rate(drover_ingress_request_duration_seconds_bucket[2m]))) > 1
          and histogram_quantile(0.5, sum by (service, le) (rate(drover_ingress_request_duration_seconds_bucket[2m])))
          > 4 * histogram_quantile(0.25, sum by (service, le) (rate(drover_ingress_request_duration_seconds_bucket[6h])))
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Half of the requests to {{ $labels.service }} take over {{ $value | humanizeDuration }}: see `drover why`"
      - alert: ContainerNearMemoryLimit
        expr: >-
          container_memory_working_set_bytes / (container_spec_memory_limit_bytes > 0) > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.name }} uses {{ $value | humanizePercentage }} of its memory"

  - name: hosts
    rules:
      - alert: DiskAlmostFull
        expr: node_filesystem_avail_bytes / node_filesystem_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.mountpoint }} on {{ $labels.node }} has {{ $value | humanizePercentage }} free"
          runbook: /usr/share/doc/drover/docs/repair/full-disk.md
      - alert: MemoryAlmostFull
        expr: node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has {{ $value | humanizePercentage }} of its memory available"
