/* The plugin "password-file": user names and passwords from a file, see
 * record.h; asked in CONNECT, or by SCRAM-SHA-256. State: immutable.
 *
 * A user who does not exist costs the same work as one who does, and is told
 * the same. */
#include "base/mem.h"
#include "plugins/api/shipped.h"
#include "plugins/passwd/check.h"
#include "plugins/passwd/scram.h"
#include "plugins/passwd/users.h"

#include <stdio.h>

#define PLUGIN_NAME "password-file"

struct passwd {
    const struct avocet_host *host;
    struct users *users;
    const char *file; /* belongs to the host */
};

struct exchange {
    struct scram scram;
    struct record record;
    bool known;
};

static struct bytes bytes_of_text(struct avocet_text t)
{
    return bytes_of(t.data, t.size);
}

static struct avocet_text text_of_buf(const struct buf *b)
{
    return (struct avocet_text){.data = (const char *)b->data, .size = b->len};
}

/* ---- life */
static int passwd_open(const struct avocet_host *host,
                       const struct avocet_option *options, size_t option_count,
                       void **state, char *error, size_t error_size)
{
    struct lines lines;
    char warning[512];
    const char *file =
        lines_option(options, option_count, PLUGIN_NAME, error, error_size);
    if (file == NULL || lines_open(&lines, file, error, error_size) != 0) {
        return -1;
    }
    lines.host = host;
    if (lines.world_readable) {
        snprintf(warning, sizeof warning,
                 "%s is world-readable; run chmod o-r on it, after giving it "
                 "to the user or group that runs avocetd",
                 file);
        host->log(host, AVOCET_LOG_WARNING, warning);
    }
    struct users *users = NULL;
    int rc = users_create(&users, &lines, error, error_size);
    lines_close(&lines);
    if (rc != 0) {
        return rc;
    }
    struct passwd *p = mem_zalloc(1, sizeof *p);
    p->host = host;
    p->users = users;
    p->file = file;
    *state = p;
    return 0;
}

static void passwd_close(void *state)
{
    struct passwd *p = state;
    users_destroy(p->users);
    mem_free(p);
}

/* ---- reloads. A connection's grant is its user's stamp. */
bool passwd_gave_grant(struct bytes grant)
{
    return grant.len > sizeof PLUGIN_NAME &&
           memcmp(grant.p, PLUGIN_NAME, sizeof PLUGIN_NAME) == 0;
}

void passwd_succeed(void *state, const void *previous)
{
    static const char *const doubts[] = {
        [USERS_EMPTY] = "has no users, so no client is disconnected; restore "
                        "the file and reload",
        [USERS_INVALID] = "has an invalid line, so no client is disconnected; "
                          "correct the line and reload",
        [USERS_REHASHED] = "has new hashes for most users, so only removed "
                           "users are disconnected; if a password has changed, "
                           "kick that user's clients"};
    const struct passwd *p = state;
    const struct passwd *before = previous;
    enum users_doubt doubt = users_succeed(p->users, before->users);
    if (doubt != USERS_TRUSTED) {
        char warning[512];
        (void)snprintf(warning, sizeof warning, "%.256s %s", p->file,
                       doubts[doubt]);
        p->host->log(p->host, AVOCET_LOG_WARNING, warning);
        p->host->count(p->host, p->host->metric(p->host, "unenforced"), 1);
    }
}

bool passwd_is_unused(const void *state)
{
    const struct passwd *p = state;
    return users_are_none(p->users);
}

bool passwd_revokes(const void *state, const struct avocet_client *client)
{
    const struct passwd *p = state;
    return users_revoke(p->users, bytes_of_text(client->username),
                        bytes_of_text(client->grant));
}

/* ---- a password in CONNECT */
static int passwd_authenticate(void *state, const struct avocet_client *client,
                               const struct avocet_credentials *credentials,
                               uint64_t request)
{
    struct passwd *p = state;
    struct record stand_in = {0};
    struct bytes name = bytes_of_text(client->username);
    struct bytes password = bytes_of_text(credentials->password);
    if ((credentials->flags & AVOCET_HAS_USERNAME) == 0) {
        return AVOCET_IGNORE; /* anonymous: the listener's business */
    }
    if ((credentials->flags & AVOCET_HAS_PASSWORD) == 0 ||
        !users_stand_in(p->users, name, false, &stand_in)) {
        return AVOCET_DENY;
    }
    const struct record *r = users_find(p->users, name);
    struct check_answers answers = {
        .right = r != NULL ? AVOCET_ALLOW : AVOCET_DENY,
        .wrong = AVOCET_DENY,
        .grant = users_stamp(p->users, name)};
    int answer = check_password(p->host, request, r != NULL ? r : &stand_in,
                                password, answers);
    explicit_bzero(&stand_in, sizeof stand_in);
    return answer;
}

/* ---- SCRAM */
static int passwd_exchange_start(void *state,
                                 const struct avocet_client *client,
                                 const struct avocet_step *step,
                                 void **exchange, struct avocet_result *result,
                                 uint64_t request)
{
    struct passwd *p = state;
    uint8_t random[SCRAM_NONCE_SIZE];
    if (!bytes_equal_str(bytes_of_text(step->method), SCRAM_METHOD) ||
        !users_have_scram(p->users)) {
        return AVOCET_IGNORE;
    }
    struct exchange *x = mem_zalloc(1, sizeof *x);
    *exchange = x;
    if (scram_begin(&x->scram, bytes_of_text(step->data)) != 0) {
        return AVOCET_DENY;
    }
    struct bytes name = buf_bytes(&x->scram.name);
    if (!users_stand_in(p->users, name, true, &x->record)) {
        return AVOCET_ERROR;
    }
    const struct record *r = users_find(p->users, name);
    if (r != NULL && r->kind == RECORD_SCRAM) {
        x->known = true;
        x->record = *r;
    }
    p->host->random(random, sizeof random);
    scram_challenge(&x->scram, &x->record, random);
    result->data = text_of_buf(&x->scram.challenge);
    return AVOCET_CONTINUE;
}

static int passwd_exchange_next(void *state, const struct avocet_client *client,
                                const struct avocet_step *step, void *exchange,
                                struct avocet_result *result, uint64_t request)
{
    const struct passwd *p = state;
    struct exchange *x = exchange;
    int rc = scram_finish(&x->scram, &x->record, bytes_of_text(step->data));
    if (rc != 0 || !x->known) {
        return AVOCET_DENY;
    }
    result->data = text_of_buf(&x->scram.proof);
    result->username = text_of_buf(&x->scram.name);
    const char *stamp = users_stamp(p->users, buf_bytes(&x->scram.name));
    result->grant = (struct avocet_text){.data = stamp, .size = strlen(stamp)};
    return AVOCET_ALLOW;
}

static void passwd_exchange_end(void *state, void *exchange)
{
    struct exchange *x = exchange;
    scram_close(&x->scram);
    explicit_bzero(x, sizeof *x);
    mem_free(x);
}

const struct avocet_plugin passwd_plugin = {
    .struct_size = sizeof(struct avocet_plugin),
    .abi = AVOCET_PLUGIN_ABI,
    .name = PLUGIN_NAME,
    .version = "1",
    .open = passwd_open,
    .close = passwd_close,
    .authenticate = passwd_authenticate,
    .exchange_start = passwd_exchange_start,
    .exchange_next = passwd_exchange_next,
    .exchange_end = passwd_exchange_end,
};
