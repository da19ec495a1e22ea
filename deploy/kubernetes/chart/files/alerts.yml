# Needs the metric names of /api/v5/prometheus/stats?names=prometheus; see prometheus.yml.
# The links lead to the manual that the package installs. If you publish the manual, replace
# the directory in them with its URL.
# A node without a lease keeps exporting the cluster's data as it last saw it. So the alerts about
# that data leave it out.
groups:
  - name: avocet
    rules:
      - alert: AvocetNodeDown
        # The value is 1 while any node of the cluster is up.
        expr: (up{job="avocet"} == 0) + on (job) group_left() max by (job) (up{job="avocet"})
        for: 1m
        labels:
          severity: "{{ if eq $value 0.0 }}critical{{ else }}warning{{ end }}"
        annotations:
          summary: "{{ $labels.instance }} is down or cannot be scraped"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetnodedown"
      - alert: AvocetNoQuorum
        expr: avocet_cluster_lease == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no quorum and acknowledges no messages"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetnoquorum"
      - alert: AvocetNodeBehind
        expr: max by (job) (avocet_cluster_commit_index) - on (job) group_right() avocet_cluster_applied_index > 100000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is more than 100,000 log entries behind the cluster"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetnodebehind"
      - alert: AvocetQueuesOverflow
        expr: rate(avocet_delivery_dropped_queue_full_total[5m]) > 0 unless on (job, instance) (max_over_time(avocet_alarm_active{name="messages_dropped",severity="critical"}[5m]) == 0)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} discards messages because the queues of slow or offline clients are full"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetqueuesoverflow"
      - alert: AvocetElections
        expr: increase(avocet_cluster_elections_total[10m]) > 5
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} was elected leader repeatedly; check disk and network latency"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetelections"
      - alert: AvocetCertificateEnds
        # For a short-lived certificate, the warning begins in the last quarter of its life.
        expr: avocet_certificate_expiry_timestamp_seconds - time() < 21 * 86400 unless avocet_certificate_warning_timestamp_seconds > time()
        labels:
          severity: "{{ if lt $value 0.0 }}critical{{ else }}warning{{ end }}"
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.file }} expires in {{ $value | humanizeDuration }}; renew it and reload"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetcertificateends"
      - alert: AvocetPeersRefused
        expr: increase(avocet_cluster_refused_expired_total[5m]) + increase(avocet_cluster_refused_untrusted_total[5m]) + increase(avocet_cluster_refused_other_node_total[5m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses the certificate of a peer; its log names the peer"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetpeersrefused"
      - alert: AvocetMessagesDiscarded
        expr: avocet_alarm_active{name="messages_dropped"} > 0
        labels:
          severity: "{{ $labels.severity }}"
        annotations:
          summary: "{{ $labels.instance }} discarded messages; avocetctl alarms names the queues and the reasons"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetmessagesdiscarded"
      - alert: AvocetPublishersRefused
        expr: max by (job) (avocet_cluster_refuses_disk + avocet_cluster_refuses_memory unless on (job, instance) avocet_cluster_lease == 0) > 0 or sum by (job) (increase(avocet_messages_dropped_memory_full_total[5m])) > 0
        labels:
          severity: critical
        annotations:
          summary: "The cluster refuses messages for lack of disk space or memory; avocetctl alarms names the node"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetpublishersrefused"
      - alert: AvocetDiskLow
        expr: avocet_disk_available_bytes / avocet_disk_capacity_bytes < 0.15
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk capacity left"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetdisklow"
      - alert: AvocetMemoryHigh
        expr: avocet_memory_budget_used_bytes / avocet_memory_budget_bytes > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of memory_limit; at 90% it refuses new stored work"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetmemoryhigh"
      - alert: AvocetBacklogHigh
        expr: max by (job) ((avocet_alarm_active{name="backlog_high"} > 0 or avocet_backlog_disk_bytes / (avocet_backlog_disk_limit_bytes > 0) > 0.58) unless on (job, instance) avocet_cluster_lease == 0)
        labels:
          severity: warning
        annotations:
          summary: "Backlogs are near a limit from which offline sessions and undeclared queues miss messages; avocetctl alarms names them"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetbackloghigh"
      - alert: AvocetAuthenticationUnavailable
        expr: increase(avocet_authentication_unavailable_total[5m]) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} refuses clients because an authentication backend is unavailable"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetauthenticationunavailable"
      - alert: AvocetGroupWithoutConsumers
        expr: max by (job, subscription) (avocet_shared_group_depth{subscription!~"[$]share/[$]sink[.].*"} unless on (job, instance) avocet_cluster_lease == 0) > 0 and max by (job, subscription) (avocet_shared_group_consumers unless on (job, instance) avocet_cluster_lease == 0) == 0 unless max by (job, subscription) (avocet_shared_group_paused{subscription!="other"} unless on (job, instance) avocet_cluster_lease == 0) > 0
        for: 10m
        labels:
          severity: notice
        annotations:
          summary: "Messages wait in {{ $labels.subscription }}, which has no consumer online"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetgroupwithoutconsumers"
      - alert: AvocetGroupBehind
        # The time without consumers does not count. "other" sums up many groups, of which some
        # may have no consumer.
        expr: max by (job, subscription) (avocet_shared_group_oldest_age_seconds unless on (job, instance) avocet_cluster_lease == 0) > 900 unless max by (job, subscription) (avocet_shared_group_paused{subscription!="other"} unless on (job, instance) avocet_cluster_lease == 0) > 0 unless max by (job, subscription) (min_over_time(avocet_shared_group_consumers{subscription!~"[$]share/[$]sink[.].*"}[15m]) unless on (job, instance) avocet_cluster_lease == 0) == 0
        for: 5m
        labels:
          severity: '{{ if eq $labels.subscription "other" }}notice{{ else }}warning{{ end }}'
        annotations:
          summary: "The oldest message in {{ $labels.subscription }} is unfinished after {{ $value | humanizeDuration }}"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetgroupbehind"
      - alert: AvocetGroupPaused
        expr: max by (job, subscription) (avocet_shared_group_paused unless on (job, instance) avocet_cluster_lease == 0) > 0
        for: 1h
        labels:
          severity: notice
        annotations:
          summary: "{{ $labels.subscription }} has been paused for an hour; avocetctl queues resume continues it"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetgrouppaused"
      - alert: AvocetConsumerSilent
        expr: avocet_alarm{name="consumer_silent"} > 0
        labels:
          severity: warning
        annotations:
          summary: "A consumer on {{ $labels.instance }} holds jobs and does not acknowledge them; avocetctl slow names it"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetconsumersilent"
      - alert: AvocetDeadLetters
        expr: max by (job, subscription) (avocet_dead_letters_stored unless on (job, instance) avocet_cluster_lease == 0) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.subscription }} has {{ $value }} dead letters; replay or delete them"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetdeadletters"
      - alert: AvocetTimeoutsLate
        expr: max by (job) (avocet_delayed_overdue_seconds unless on (job, instance) avocet_cluster_lease == 0) > 10
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A time-out in {{ $labels.job }} has been due for {{ $value | humanizeDuration }}, and has not fired"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocettimeoutslate"
      - alert: AvocetBackupOld
        expr: time() - max by (job) (avocet_backup_verified_timestamp_seconds) > 26 * 3600 and (max by (job) (avocet_backup_verified_timestamp_seconds) > 0 or max by (job) (avocet_uptime_seconds) > 26 * 3600)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has had no verified backup for 26 hours"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetbackupold"
      - alert: AvocetDefaultMetricNames
        expr: avocet_cluster_term unless avocet_uptime_seconds
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is scraped without names=prometheus, so some alerts cannot fire"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#avocetdefaultmetricnames"
      - alert: AvocetAlarm
        # The second list has alarms about the node itself, which may say why it has no lease.
        expr: max by (job, name, severity) (avocet_alarm_active{name!~"messages_dropped|no_quorum|certificate_ends|disk_low|disk_full|memory_full|high_memory_usage|backlog_high|authentication_unavailable|consumer_silent|dead_letters|group_ended|qos2_unconfirmed"} unless on (job, instance) avocet_cluster_lease == 0 or avocet_alarm_active{name=~"cluster_conflict|cluster_slow|data_fault|snapshot_no_space|link_down|node_degraded|clock_jump|high_file_usage|crl_expiring"}) > 0
        for: 1m
        labels:
          severity: "{{ $labels.severity }}"
        annotations:
          summary: "{{ $labels.job }} has the alarm {{ $labels.name }}; avocetctl alarms gives the details"
          runbook_url: "file:///usr/share/doc/avocet/operations/troubleshooting.md#{{ $labels.name }}"
