/* The route handlers of this folder, by file. Each answers its request exactly
 * once, now or when its jobs return. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_HANDLERS_H
#define ADMIN_HTTP_MONITORING_HANDLERS_H

struct request;

/* backlogs.c */
void api_backlogs_get(struct request *q);

/* group_history.c */
void api_group_history_get(struct request *q);
void api_groups_list(struct request *q);

/* history.c */
void api_history_get(struct request *q);
void api_history_internal(struct request *q);

/* metrics.c */
void api_stats_get(struct request *q);
void api_metrics_get(struct request *q);
void api_monitor_current(struct request *q);
void api_stats_internal(struct request *q);
void api_metrics_internal(struct request *q);
void api_monitor_internal(struct request *q);

/* nodes.c */
void api_status_get(struct request *q);
void api_nodes_list(struct request *q);
void api_nodes_get(struct request *q);
void api_nodes_stats(struct request *q);
void api_nodes_metrics(struct request *q);
void api_nodes_info(struct request *q);
void api_history_of_node(struct request *q);
void api_monitor_of_node(struct request *q);

/* prometheus.c */
void api_prometheus_stats(struct request *q);

/* trace.c */
void api_trace_list(struct request *q);
void api_trace_create(struct request *q);
void api_trace_stop(struct request *q);
void api_trace_delete(struct request *q);
void api_trace_log(struct request *q);
void api_trace_download(struct request *q);
void api_trace_internal(struct request *q);

/* watch.c */
void api_alarms_list(struct request *q);
void api_alarms_forget(struct request *q);
void api_alarms_internal(struct request *q);
void api_alarms_forget_internal(struct request *q);

#endif
