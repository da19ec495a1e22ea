/* What the API shows and changes of plugins/database/database.h: MQTT users and
 * their rules. Changes are made on the leader, in a turn (turn_take()). */
#ifndef ADMIN_HTTP_DATABASE_H
#define ADMIN_HTTP_DATABASE_H

#include "admin/http/core/settings.h"
#include "plugins/database/database.h"

/* `done` gets a struct setting_rows. */
void database_read(struct request *q, enum database_kind kind,
                   struct bytes name, job_done_fn *done);
/* Answers with a page of them; the query's parameter `like` has a part of the
 * name. */
void database_list(struct request *q, enum database_kind kind, const char *like,
                   setting_row_fn *row);

/* Proposes it; `value` empty: it is removed. `done` gets a struct submit. */
void database_set(struct request *q, enum database_kind kind, struct bytes name,
                  struct bytes value, job_done_fn *done);
/* NULL, or what is wrong with a name. */
const char *database_name_wrong(struct bytes name);

#endif
