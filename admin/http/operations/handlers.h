/* The route handlers of this folder, by file. Each answers its request exactly
 * once, now or when its jobs return. Owner: the admin thread. */
#ifndef ADMIN_HTTP_OPERATIONS_HANDLERS_H
#define ADMIN_HTTP_OPERATIONS_HANDLERS_H

struct request;

/* clock.c */
void api_cluster_confirm_time(struct request *q);
void api_cluster_unfreeze(struct request *q);

/* cluster.c */
void api_cluster_get(struct request *q);
void api_cluster_state(struct request *q);
void api_cluster_join(struct request *q);
void api_cluster_leave(struct request *q);
void api_cluster_promote(struct request *q);
void api_cluster_demote(struct request *q);
void api_cluster_hand_over(struct request *q);

/* configs.c */
void api_configs_get(struct request *q);
void api_configs_change(struct request *q);
void api_configs_reset(struct request *q);

/* evacuation.c */
void api_evacuation_status(struct request *q);
void api_evacuation_all(struct request *q);
void api_evacuation_check(struct request *q);
void api_evacuation_start(struct request *q);
void api_evacuation_stop(struct request *q);

/* export.c */
void api_data_export(struct request *q);

/* listeners.c */
void api_listeners_list(struct request *q);
void api_listeners_get(struct request *q);
void api_listeners_act(struct request *q);

/* listeners_added.c */
void api_listeners_add(struct request *q);
void api_listeners_remove(struct request *q);

/* plugins.c */
void api_plugins_call(struct request *q);

#endif
