#include "admin/http/auth/password_reset.h"

#include "admin/http/auth/accounts.h"
#include "admin/http/auth/token_store.h"
#include "admin/http/core/node_names.h"
#include "admin/http/core/records.h"
#include "admin/http/core/wipe.h"
#include "base/clock.h"
#include "base/mem.h"
#include "plugins/passwd/record.h"

#define SETTING_PREFIX "password/"

struct comparison {
    struct job job;
    struct record stored;
    bool same;
};

void password_reset_close(struct http *h)
{
    buf_wipe(&h->own.unsynced);
    buf_wipe(&h->own.syncing);
}

void password_reset_begin(struct http *h, struct buf *password,
                          struct buf *record)
{
    buf_wipe(&h->own.unsynced);
    buf_wipe(&h->own.record);
    h->own.unsynced = *password;
    h->own.record = *record;
    h->own.one_time = false;
    *password = (struct buf){0};
    *record = (struct buf){0};
    token_store_reset_admin(h);
    log_notice("admin", "the password of the user admin has changed");
}

static void finish(struct http *h)
{
    buf_wipe(&h->own.syncing);
}

/* The next tick starts again, with a newer password if there is one. */
static void retry(struct http *h)
{
    if (h->own.unsynced.len == 0) {
        h->own.unsynced = h->own.syncing;
        h->own.syncing = (struct buf){0};
    }
    finish(h);
}

static void replaced(struct request *q, struct job *j)
{
    if (((const struct submit *)j)->status != 0) {
        retry(j->http);
        return;
    }
    log_warning("admin", "the configured password of the user admin replaced "
                         "the password stored in the cluster, on all nodes");
    finish(j->http);
}

static void replace(struct http *h)
{
    json_t *record =
        json_pack("{s:s%,s:I}", "hash", h->own.record.data, h->own.record.len,
                  "changed_at", (json_int_t)clock_wall_ms());
    char *text = json_dumps(record, JSON_COMPACT);
    struct command c = {
        .type = COMMAND_SETTING,
        .setting = {.name = bytes_str(SETTING_PREFIX ACCOUNT_ADMIN),
                    .value = bytes_str(text)}};
    job_submit_unattached(h, &c, replaced);
    mem_free(text);
    json_decref(record);
}

/* The password does not change while the job is on the hasher thread. */
static void compare(void *owner, struct job *j)
{
    struct comparison *c = (struct comparison *)j;
    if (record_verify(&c->stored, buf_bytes(&j->http->own.syncing), &c->same) !=
        0) {
        c->same = false;
    }
}

static void compared(struct request *q, struct job *j)
{
    if (((const struct comparison *)j)->same) {
        finish(j->http);
    } else if (!j->http->stopping) {
        replace(j->http);
    }
}

static void loaded(struct request *q, struct job *j)
{
    struct http *h = j->http;
    json_t *record = record_only((const struct setting_rows *)j);
    struct record stored;
    if (record == NULL || h->stopping) {
        finish(h);
    } else if (record_parse(&stored, json_get_bytes(record, "hash")) != NULL) {
        replace(h);
    } else {
        struct comparison *c = mem_zalloc(1, sizeof *c);
        c->stored = stored;
        job_hasher(h, NULL, &c->job, compare, compared);
    }
    json_decref(record);
}

void password_reset_tick(struct http *h)
{
    if (h->own.unsynced.len > 0 && h->own.syncing.len == 0 &&
        node_is_current(h)) {
        h->own.syncing = h->own.unsynced;
        h->own.unsynced = (struct buf){0};
        settings_read(h, NULL, bytes_str(SETTING_PREFIX),
                      bytes_str(ACCOUNT_ADMIN), loaded);
    }
}
