groups:
  - name: avocet
    rules:
      - alert: AvocetNodeDown
        expr: up{job="avocet"} == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} is down or cannot be scraped"
      - alert: AvocetNoQuorum
        expr: avocet_cluster_lease == 0
        for: 30s
        annotations:
          summary: "{{ $labels.instance }} has no quorum and acknowledges no messages"
      - alert: AvocetNodeBehind
        expr: max(avocet_cluster_commit_index) - on() group_right() avocet_cluster_applied_index > 100000
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} is more than 100,000 log entries behind the cluster"
      - alert: AvocetQueuesOverflow
        expr: rate(avocet_delivery_dropped_queue_full[5m]) > 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} discards messages because the queues of slow or offline clients are full"
      - alert: AvocetElections
        expr: increase(avocet_cluster_elections[10m]) > 5
        annotations:
          summary: "{{ $labels.instance }} was elected leader repeatedly; check disk and network latency"
      - alert: AvocetCertificateEnds
        expr: avocet_certificate_days_left < 14
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.file }} expires in {{ $value }} days; renew it and reload"
      - alert: AvocetPeersRefused
        expr: increase(avocet_cluster_refused_expired[5m]) + increase(avocet_cluster_refused_untrusted[5m]) + increase(avocet_cluster_refused_other_node[5m]) > 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} refuses the certificate of a peer; its log names the peer"
      - alert: AvocetMessagesDiscarded
        expr: avocet_alarm{name="messages_dropped"} > 0
        annotations:
          summary: "{{ $labels.instance }} discarded messages; avocetctl alarms names the queues and the reasons"
      - alert: AvocetPublishersRefused
        expr: max by (job) (avocet_cluster_refuses_disk + avocet_cluster_refuses_memory) > 0
        annotations:
          summary: "The cluster refuses messages for lack of disk space or memory; avocetctl alarms names the node"
      - alert: AvocetDiskLow
        expr: avocet_disk_available_bytes / avocet_disk_capacity_bytes < 0.15
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk capacity left"
      - alert: AvocetMemoryHigh
        expr: avocet_memory_budget_used_bytes / avocet_memory_budget_bytes > 0.8
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of memory_limit; at 90% it refuses new stored work"
      - alert: AvocetBacklogHigh
        expr: max by (job) (avocet_backlog_disk_bytes / (avocet_backlog_disk_limit_bytes > 0)) > 0.7
        for: 5m
        annotations:
          summary: "Backlogs use {{ $value | humanizePercentage }} of max_queue_disk; at the limit, publishers are refused"
      - alert: AvocetAuthenticationUnavailable
        expr: increase(avocet_authentication_unavailable[5m]) > 0
        annotations:
          summary: "{{ $labels.instance }} refuses clients because an authentication backend is unavailable"
      - alert: AvocetGroupWithoutConsumers
        expr: max by (job, subscription) (avocet_shared_group_depth) > 0 and max by (job, subscription) (avocet_shared_group_consumers) == 0 unless max by (job, subscription) (avocet_shared_group_paused{subscription!="other"}) > 0
        for: 10m
        annotations:
          summary: "Messages wait in {{ $labels.subscription }}, which has no consumer online"
      - alert: AvocetGroupBehind
        expr: max by (job, subscription) (avocet_shared_group_oldest_age_seconds) > 900 unless max by (job, subscription) (avocet_shared_group_paused{subscription!="other"}) > 0
        for: 5m
        annotations:
          summary: "The oldest message in {{ $labels.subscription }} is unfinished after {{ $value | humanizeDuration }}"
      - alert: AvocetGroupPaused
        expr: max by (job, subscription) (avocet_shared_group_paused) > 0
        for: 1h
        annotations:
          summary: "{{ $labels.subscription }} has been paused for an hour; avocetctl groups resume continues it"
      - alert: AvocetConsumerSilent
        expr: avocet_alarm{name="consumer_silent"} > 0
        annotations:
          summary: "A consumer on {{ $labels.instance }} holds jobs and does not acknowledge them; avocetctl slow names it"
      - alert: AvocetDeadLetters
        expr: max by (job, subscription) (avocet_dead_letters_stored) > 0
        for: 5m
        annotations:
          summary: "{{ $labels.subscription }} has {{ $value }} dead letters; replay or delete them"
      - alert: AvocetAlarm
        expr: avocet_alarm{name!~"messages_dropped|no_quorum|certificate_ends|disk_low|disk_full|memory_full|high_memory_usage|backlog_high|authentication_unavailable|consumer_silent"} > 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} has the alarm {{ $labels.name }}; avocetctl alarms gives the details"
