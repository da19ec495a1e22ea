#include "broker/state/model/purged_logins.h"

#include "broker/state/model/machine_internal.h"
#include "broker/state/model/settings_private.h"

/* The user's name follows. The value is an id above those of its messages. */
#define PREFIX    "purged_login/"
#define SWEPT_MAX 256U /* such settings that one command looks at */

static struct bytes setting_name(struct buf *out, struct bytes user)
{
    buf_add_str(out, PREFIX);
    buf_add(out, user.p, user.len);
    return buf_bytes(out);
}

bool purged_logins_cover(const struct machine *m, const struct delayed_view *v)
{
    const struct delayed_owner owner = delayed_owner_of(v);
    if (owner.api || owner.name.len == 0 || delayed_repeats(v)) {
        return false;
    }
    struct buf name = {0};
    struct reader r =
        reader_of(machine_setting(m, setting_name(&name, owner.name)));
    buf_close(&name);
    return v->id < reader_u64(&r);
}

static bool has_pending(const struct machine *m, struct bytes user)
{
    return delayed_owners_has(delayed_owners(m->delayed),
                              (struct delayed_owner){.name = user});
}

struct sweep {
    const struct machine *m;
    struct buf obsolete; /* blobs: the names of settings */
    unsigned visited;
};

static bool note_if_obsolete(void *ctx, struct bytes name, struct bytes value)
{
    struct sweep *s = ctx;
    const size_t prefix = strlen(PREFIX);
    if (!has_pending(s->m, bytes_of(name.p + prefix, name.len - prefix))) {
        buf_add_blob(&s->obsolete, name);
    }
    return ++s->visited < SWEPT_MAX;
}

static void sweep(struct machine *m)
{
    struct sweep s = {.m = m};
    machine_settings_list(m, bytes_str(PREFIX), note_if_obsolete, &s);
    struct reader r = reader_of(buf_bytes(&s.obsolete));
    while (reader_left(&r) > 0) {
        settings_store(m, &(struct command_setting){.name = reader_blob(&r)});
    }
    buf_close(&s.obsolete);
}

void purged_logins_add(struct machine *m, struct bytes user)
{
    sweep(m);
    if (has_pending(m, user)) {
        struct buf name = {0};
        uint8_t id[sizeof(uint64_t)];
        (void)bytes_put_u64(id, machine_new_id(m));
        settings_store(m, &(struct command_setting){setting_name(&name, user),
                                                    bytes_of(id, sizeof id)});
        buf_close(&name);
    }
}
