# Scales the Deployment report-workers with the backlog of the shared group $queue/reports.
# It needs KEDA, and a Prometheus that scrapes the release with the chart's ServiceMonitor.
# Declare the group first, so that it keeps its messages while no consumer runs:
#
#   avocetctl queues set '$queue/reports' declared=true
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: report-workers
spec:
  scaleTargetRef: {name: report-workers}
  minReplicaCount: 0
  maxReplicaCount: 20
  triggers:
    - type: prometheus
      metadata:
        serverAddress: http://prometheus-operated.monitoring:9090
        # Every node with a lease reports the same value. The label job is NAMESPACE/RELEASE.
        query: >-
          max(avocet_shared_group_unfinished{job="mqtt/avocet", subscription="$queue/reports"}
          unless on (job, instance) avocet_cluster_lease == 0)
        # Unfinished messages for each consumer.
        threshold: "100"
        # A missing metric is an error. Otherwise it would scale the consumers to zero.
        ignoreNullValues: "false"
