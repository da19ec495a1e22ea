#include "admin/http/core/caller.h"

#include "admin/http/core/context.h"
#include "admin/http/core/records.h"
#include "plugins/database/database.h"

static void put_owner(struct buf *out, enum account_kind kind,
                      struct bytes name)
{
    if (kind != ACCOUNT_MQTT_USER) {
        buf_add_str(out, kind == ACCOUNT_API_KEY ? "key:" : "user:");
    }
    buf_add(out, name.p, name.len);
}

void caller_put(struct buf *out, const struct request *q)
{
    put_owner(out, q->by_key ? ACCOUNT_API_KEY : ACCOUNT_API_USER,
              buf_bytes(&q->who));
}

void caller_delete_account(struct request *q, enum account_kind kind,
                           struct bytes name, job_done_fn *done)
{
    struct buf setting = {0};
    struct buf owner = {0};
    bool api = kind != ACCOUNT_MQTT_USER;
    put_owner(&owner, kind, name);
    if (api) {
        record_setting(&setting, kind == ACCOUNT_API_KEY ? "api_key" : "user",
                       name);
    } else {
        database_setting(&setting, DATABASE_USERS, name);
    }
    /* While the database is not in use, the name belongs to another source. */
    if (api || database_is_used()) {
        struct command c = {.type = COMMAND_REVOKE,
                            .revoke = {.api = api,
                                       .owner = buf_bytes(&owner),
                                       .setting = buf_bytes(&setting)}};
        job_submit(q, &c, 0, done);
    } else {
        setting_set(q, buf_bytes(&setting), (struct bytes){0}, done);
    }
    buf_close(&setting);
    buf_close(&owner);
}
