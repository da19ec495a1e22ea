#include "admin/http/access/database.h"

#include "admin/http/core/context.h"

/* ---- reading */
void database_read(struct request *q, enum database_kind kind,
                   struct bytes name, job_done_fn *done)
{
    struct buf begin = {0};
    database_setting(&begin, kind, (struct bytes){0});
    settings_read(q->http, q, buf_bytes(&begin), name, done);
    buf_close(&begin);
}

static bool user_matches(const struct query *query, struct bytes value)
{
    bool superuser = database_user_read(value).superuser;
    return query_allows(query, "is_superuser",
                        bytes_str(superuser ? "true" : "false"));
}

void database_list(struct request *q, enum database_kind kind, const char *like,
                   setting_row_fn *row)
{
    struct buf begin = {0};
    database_setting(&begin, kind, (struct bytes){0});
    bool by_role =
        kind == DATABASE_USERS && query_has(&q->query, "is_superuser");
    settings_page(q, buf_bytes(&begin), like, by_role ? user_matches : NULL,
                  row);
    buf_close(&begin);
}

/* ---- changing */
void database_set(struct request *q, enum database_kind kind, struct bytes name,
                  struct bytes value, job_done_fn *done)
{
    struct buf setting = {0};
    database_setting(&setting, kind, name);
    setting_set(q, buf_bytes(&setting), value, done);
    buf_close(&setting);
}

const char *database_name_wrong(struct bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.p[i] < 0x20 || name.p[i] == 0x7F) {
            return "the name must not contain control characters";
        }
    }
    return name.len > 0 && name.len <= DATABASE_NAME_MAX
               ? NULL
               : "a name of 1 to 1024 bytes is required";
}
