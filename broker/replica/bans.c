/* Bans: asked before an OPEN is proposed, and again when it is applied, since
 * one may have come in between; and of clients that are connected, in slices,
 * when there is a new one. Each node looks after its own clients. */
#include "base/counter.h"
#include "base/mem.h"
#include "broker/limits/admission.h"
#include "broker/replica/internal.h"
#include "broker/state/commands/revoke.h"

#define SLICE 1000u

static bool is_banned(const struct replica *r, struct bytes client_id,
                      struct bytes username, struct bytes peer)
{
    struct ban_client c = {
        .client_id = client_id, .username = username, .address = peer};
    return bans_hold(r->bans, r->machine, &c, replica_date_ms(r));
}

bool replica_bans_at(const struct replica *r, const struct command_open *open,
                     uint64_t date_ms)
{
    struct ban_client c = {open->client_id, open->username, open->peer};
    return bans_hold(r->bans, r->machine, &c, date_ms);
}

bool replica_bans_open(const struct replica *r, struct bytes command)
{
    struct reader reader = reader_of(command);
    struct command c;
    return bans_any(r->bans) && command_next(&reader, &c) == 1 &&
           c.type == COMMAND_OPEN &&
           replica_bans_at(r, &c.open, replica_date_ms(r));
}

/* A user who was deleted a moment ago. */
static bool is_gone(struct replica *r, const struct machine_session *s)
{
    return s->username.len > 0 && dictionary_has(&r->users_gone, s->username) &&
           !revoke_spares_session(r->machine, s->id);
}

static void judge(struct replica *r, const struct machine_session *s)
{
    if (!s->online || s->node != r->self || r->incarnation == 0 ||
        (!is_banned(r, s->client_id, s->username, s->peer) &&
         !is_gone(r, s))) {
        return;
    }
    struct exchange_close *x = mem_zalloc(1, sizeof *x);
    x->item.type = EXCHANGE_CLOSE;
    x->conn = s->conn;
    x->session = s->id;
    x->reason = REASON_ADMINISTRATIVE_ACTION; /* 0x8A is for CONNACK */
    counter_add(COUNTER_CLIENT_CLOSED_BANNED, 1);
    replica_post(r, EXCHANGE_CONN_WORKER(s->conn), &x->item);
}

void replica_bans_opened(struct replica *r, uint64_t session)
{
    struct machine_session s;
    if ((bans_any(r->bans) || r->gone_until_ms != 0) &&
        machine_session_by_id(r->machine, session, &s)) {
        judge(r, &s);
    }
}

/* Those that end some day are asked about at CONNECT only: nobody would tell of
 * the end. */
static void tell_admission(const struct replica *r, struct bytes name,
                           struct bytes value)
{
    struct ban b;
    if (r->admission != NULL && ban_read(name, value, &b) &&
        b.as == BAN_ADDRESS) {
        char *address = mem_strndup((const char *)b.who.p, b.who.len);
        admission_set_banned(r->admission, address,
                             value.len > 0 && b.until_ms == 0);
        mem_free(address);
    }
}

void replica_bans_changed(struct replica *r, struct bytes name,
                          struct bytes value)
{
    tell_admission(r, name, value);
    if (bans_note(r->bans, name, value)) {
        replica_bans_search(r);
    }
}

void replica_bans_search(struct replica *r)
{
    r->banning = true;
    r->banning_after = 0;
}

struct slice {
    struct replica *r;
    unsigned left;
};

static bool look_at(void *ctx, const struct machine_session *s)
{
    struct slice *slice = ctx;
    if (slice->left == 0) {
        return false;
    }
    slice->left--;
    slice->r->banning_after = s->id;
    judge(slice->r, s);
    return true;
}

bool replica_bans_step(struct replica *r)
{
    struct slice slice = {.r = r, .left = SLICE};
    if (r->banning) {
        machine_sessions_list(r->machine, r->banning_after, look_at, &slice);
        r->banning = slice.left == 0;
    }
    return r->banning;
}

static bool forget(void *ctx, struct bytes name, struct bytes value)
{
    tell_admission(ctx, name, (struct bytes){0});
    return true;
}

void replica_bans_reset(struct replica *r)
{
    machine_settings_list(r->machine, bytes_str(BAN_SETTING), forget, r);
    bans_destroy(r->bans);
    r->bans = bans_create();
}
