/* avocetctl queues: shared groups and their policies. */
#ifndef ADMIN_AVOCETCTL_GROUPS_H
#define ADMIN_AVOCETCTL_GROUPS_H

#include "admin/avocetctl/call.h"

#include <stdio.h>

int groups_list(const struct control *c);
int groups_show(const struct control *c);
int groups_set(const struct control *c);
int groups_unset(const struct control *c);
int groups_pause(const struct control *c);
int groups_resume(const struct control *c);
/* Shows the number of waiting jobs, and deletes them after a confirmation. */
int groups_purge(const struct control *c);
int groups_queue(const struct control *c);
int groups_inflight(const struct control *c);
int groups_keys(const struct control *c);
int ctl_groups_retry(const struct control *c);
int groups_show_job(const struct control *c);
int groups_delete_job(const struct control *c);

int dead_letters_list(const struct control *c);
int dead_letters_replay(const struct control *c);
int dead_letters_delete(const struct control *c);

/* The group's numbers, its policy, its members. */
void groups_print(FILE *out, const json_t *group);
/* Puts words "NAME=VALUE" into a policy; false after a usage error. */
bool groups_set_words(json_t *policy, char *const *words, int count);

#endif
