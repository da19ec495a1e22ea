/* The route handlers of this folder, by file. Each answers its request exactly
 * once, now or when its jobs return. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MESSAGES_HANDLERS_H
#define ADMIN_HTTP_MESSAGES_HANDLERS_H

struct request;

/* dead_letters.c */
void api_group_messages(struct request *q);
void api_dead_letters_summary(struct request *q);
void api_dead_letters_list(struct request *q);
void api_dead_letters_change(struct request *q);

/* delayed.c */
void api_delayed_config(struct request *q);
void api_delayed_configure(struct request *q);
void api_delayed_list_messages(struct request *q);
void api_delayed_get_message(struct request *q);

/* delayed_change.c */
void api_delayed_cancel(struct request *q);
void api_delayed_move(struct request *q);
void api_delayed_cancel_topic(struct request *q);
void api_delayed_cancel_all(struct request *q);

/* delayed_density.c */
void api_delayed_density(struct request *q);

/* delayed_names.c */
void api_delayed_name_get(struct request *q);
void api_delayed_name_put(struct request *q);
void api_delayed_name_move(struct request *q);
void api_delayed_name_delete(struct request *q);

/* group_jobs.c */
void api_jobs_retry_all(struct request *q);
void api_jobs_retry(struct request *q);
void api_jobs_delete(struct request *q);

/* groups.c */
void api_groups_get(struct request *q);
void api_groups_configure(struct request *q);
void api_groups_patch(struct request *q);
void api_groups_unset(struct request *q);
void api_groups_pause(struct request *q);
void api_groups_resume(struct request *q);
void api_groups_drain(struct request *q);
void api_groups_delete(struct request *q);
void api_groups_move(struct request *q);
void api_groups_keys(struct request *q);
void api_groups_inflight(struct request *q);

/* history.c */
void api_history_search(struct request *q);

/* job_lookup.c */
void api_jobs_look_up(struct request *q);

/* publish.c */
void api_publish_post(struct request *q);
void api_publish_bulk(struct request *q);

/* retained.c */
void api_retained_list_messages(struct request *q);
void api_retained_get_message(struct request *q);
void api_retained_delete(struct request *q);
void api_retained_delete_all(struct request *q);

#endif
