/* MQTT users and their rights, which the cluster keeps: has this process's copy
 * follow the settings, rights decided anew when they may have changed, and the
 * connections of users ended who are gone. */
#include "base/clock.h"
#include "base/mem.h"
#include "broker/replica/internal.h"
#include "plugins/database/database.h"

/* A login that was allowed just before becomes a connection just after. */
#define GONE_MS 10000u

static void note_user(struct replica *r, struct bytes name, bool gone)
{
    dictionary_set(&r->users_gone, name, bytes_str(gone ? "1" : ""));
    if (gone) {
        r->gone_until_ms = clock_mono_ms() + GONE_MS;
        replica_bans_search(r);
    }
}

void replica_database_changed(struct replica *r, struct bytes setting,
                              struct bytes value)
{
    struct bytes name;
    enum database_kind kind = database_kind_of(setting, &name);
    if (kind == DATABASE_KINDS) {
        return;
    }
    r->rights_changed |= database_note(kind, name, value);
    if (kind == DATABASE_USERS && database_is_used()) {
        note_user(r, name, value.len == 0);
    }
}

/* Who stayed while the node was out of touch is only now known again. */
void replica_database_opened(struct replica *r)
{
    if (r->gone_until_ms != 0) {
        r->gone_until_ms = clock_mono_ms() + GONE_MS;
    }
}

void replica_database_step(struct replica *r)
{
    for (unsigned w = 0; r->rights_changed && w < r->workers; w++) {
        struct inbox_item *x = mem_zalloc(1, sizeof *x);
        x->type = EXCHANGE_RIGHTS;
        replica_post(r, w, x);
    }
    r->rights_changed = false;
    if (r->gone_until_ms != 0 && r->incarnation != 0 && !r->banning &&
        clock_mono_ms() >= r->gone_until_ms) {
        dictionary_clear(&r->users_gone);
        r->gone_until_ms = 0;
    }
}

struct replacing {
    struct replica *r;
    const struct machine *next;
};

static bool forget_if_gone(void *ctx, struct bytes name, struct bytes value)
{
    const struct replacing *x = ctx;
    if (machine_setting(x->next, name).len == 0) {
        replica_database_changed(x->r, name, (struct bytes){0});
    }
    return true;
}

void replica_database_replace(struct replica *r, const struct machine *next)
{
    struct replacing x = {.r = r, .next = next};
    machine_settings_list(r->machine, bytes_str(DATABASE_SETTING),
                          forget_if_gone, &x);
}
