#include "admin/http/auth/accounts.h"

#include "admin/http/auth/auth.h"
#include "admin/http/auth/keys.h"
#include "admin/http/auth/scope_marks.h"
#include "admin/http/core/context.h"
#include "admin/http/core/fresh.h"
#include "admin/http/core/node_names.h"
#include "admin/http/core/records.h"
#include "admin/http/core/refusal.h"
#include "admin/http/dispatch/scope.h"
#include "base/clock.h"
#include "base/counter.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/replica/settings_version.h"
#include "plugins/passwd/record.h"

#define SAME_CHECK_POLL_MS 20u

/* ---- what the cluster knows of a name, and what was asked */
struct check {
    struct job job;
    struct account_question what;
    struct buf name, secret;
    struct buf user, password, key; /* the records' texts */
    struct buf hash;                /* $argon2id$… to compare with */
    uint64_t version;               /* of the settings that were read */
    struct account account;
    bool right;
    bool key_scoped, user_scoped; /* the name is in a tenant with topics */
    struct list link; /* in http->checks while it is being hashed */
};

static void wipe(struct buf *b)
{
    if (b->data != NULL) {
        explicit_bzero(b->data, b->len);
    }
    buf_close(b);
}

static void check_drop(struct job *j)
{
    struct check *c = (struct check *)j;
    list_remove(&c->link);
    buf_close(&c->name);
    wipe(&c->secret);
    buf_close(&c->user);
    wipe(&c->password);
    wipe(&c->key);
    wipe(&c->hash);
}

static void read_record(const struct machine *m, const char *kind,
                        struct bytes name, struct buf *out)
{
    struct buf setting = {0};
    record_setting(&setting, kind, name);
    struct bytes value = machine_setting(m, buf_bytes(&setting));
    buf_add(out, value.p, value.len);
    buf_close(&setting);
}

static void check_run(void *owner, struct job *j)
{
    struct check *c = (struct check *)j;
    const struct machine *m = replica_machine(owner);
    c->version = replica_settings_version(owner);
    read_record(m, "user", buf_bytes(&c->name), &c->user);
    read_record(m, "password", buf_bytes(&c->name), &c->password);
    read_record(m, "api_key", buf_bytes(&c->name), &c->key);
    struct buf mark = {0};
    if (c->key.len == 0) {
        read_record(m, SCOPE_FILE_KEY_KIND, buf_bytes(&c->name), &mark);
    }
    c->key_scoped =
        mark.len > 0 || scope_of(m, true, buf_bytes(&c->name)) != NULL;
    buf_close(&mark);
    c->user_scoped = scope_of(m, false, buf_bytes(&c->name)) != NULL;
}

static json_t *parse(const struct buf *text)
{
    return text->len == 0
               ? NULL
               : json_loadb((const char *)text->data, text->len, 0, NULL);
}

/* The node's own account stands in for the cluster's. */
static bool is_own(const struct http *h, const struct check *c)
{
    return bytes_equal_str(buf_bytes(&c->name), ACCOUNT_ADMIN) &&
           (!h->own.one_time || c->password.len == 0);
}

/* Fills in the account; of a name that nobody has, the role is none and the
 * hash the node's own: it takes as long to be compared. */
static void take_user(const struct http *h, struct check *c)
{
    json_t *user = parse(&c->user);
    json_t *password = parse(&c->password);
    struct account *a = &c->account;
    struct bytes hash = json_get_bytes(password, "hash");
    *a = (struct account){.name = buf_bytes(&c->name)};
    a->changed_ms =
        (uint64_t)json_integer_value(json_object_get(password, "changed_at"));
    if (is_own(h, c)) {
        a->configured = h->own.fingerprint;
        a->role = ROLE_ADMINISTRATOR;
        a->must_change = h->own.one_time;
        hash = buf_bytes(&h->own.record);
    } else if (hash.len > 0) {
        bool admin = bytes_equal_str(a->name, ACCOUNT_ADMIN);
        a->role = admin ? ROLE_ADMINISTRATOR
                        : role_parse(json_get_bytes(user, "role"));
        a->scoped = (!admin && c->user_scoped) ||
                    json_is_true(json_object_get(user, SCOPE_FIELD));
    } else {
        hash = buf_bytes(&h->own.record);
    }
    buf_clear(&c->hash);
    buf_add(&c->hash, hash.p, hash.len);
    json_decref(user);
    json_decref(password);
}

static struct check *check_create(struct bytes name)
{
    struct check *c = mem_zalloc(1, sizeof *c);
    c->job.drop = check_drop;
    list_init(&c->link);
    buf_add(&c->name, name.p, name.len);
    return c;
}

/* ---- without a password */
static void looked_up(struct request *q, struct job *j)
{
    struct check *c = (struct check *)j;
    take_user(q->http, c);
    c->what.then(q, &c->account);
}

void account_find(struct request *q, struct bytes name, account_fn *then)
{
    struct check *c = check_create(name);
    c->what.then = then;
    job_cluster(q->http, q, &c->job, check_run, looked_up);
}

/* ---- with one */
static void refuse(struct request *q, const struct check *c)
{
    if (c->what.changing) {
        request_error(q, 400, "ERROR_PWD_NOT_MATCH", "wrong old password");
    } else if (c->what.keys) {
        request_error(q, 401, "BAD_API_KEY_OR_SECRET",
                      "wrong user name or password, or an API key that is "
                      "wrong, disabled or expired");
    } else {
        request_error(q, 401, "BAD_USERNAME_OR_PWD",
                      "wrong user name or password");
    }
}

/* True when it was answered: too many wrong passwords. */
static bool must_wait(struct request *q, const struct check *c)
{
    uint64_t wait =
        auth_wait_ms(q->http->auth, request_address(q), buf_bytes(&c->name),
                     buf_bytes(&c->secret), clock_boot_ms());
    if (wait == 0) {
        return false;
    }
    counter_add(COUNTER_ADMIN_LOCKED, 1);
    request_error(q, 403, "LOGIN_LOCKED",
                  "too many failed logins; retry in %llu s",
                  (unsigned long long)(wait + 999) / 1000);
    return true;
}

static void hashed(struct request *q, struct job *j)
{
    struct check *c = (struct check *)j;
    struct auth *auth = q->http->auth;
    struct bytes name = buf_bytes(&c->name);
    struct bytes address = request_address(q);
    if (must_wait(q, c)) {
        return; /* others came to an end meanwhile */
    }
    /* A reload may have replaced the node's own password meanwhile. */
    bool outdated =
        is_own(q->http, c) &&
        !bytes_equal(buf_bytes(&c->hash), buf_bytes(&q->http->own.record));
    if (!c->right || outdated || c->account.role == ROLE_NONE) {
        auth_note_wrong(auth, address, name, buf_bytes(&c->secret),
                        clock_boot_ms());
        counter_add(COUNTER_ADMIN_REFUSED, 1);
        q->wrong_password = true;
        buf_clear(&q->who);
        buf_add(&q->who, name.p, name.len);
        refuse(q, c);
        return;
    }
    auth_note_right(auth, address, name);
    auth_know(auth, buf_bytes(&c->hash), buf_bytes(&c->secret));
    c->what.then(q, &c->account);
}

static void hash_run(void *owner, struct job *j)
{
    struct check *c = (struct check *)j;
    struct record r;
    if (record_parse(&r, buf_bytes(&c->hash)) != NULL ||
        record_verify(&r, buf_bytes(&c->secret), &c->right) != 0) {
        c->right = false;
    }
}

/* False when it was answered: too many wait. */
static bool may_hash(struct request *q)
{
    if (q->http->hashing < ACCOUNT_CHECKS) {
        return true;
    }
    request_refuse(q, REASON_SERVER_BUSY,
                   "too many logins are in progress; retry");
    return false;
}

/* A connection pool sends the same password many times at once. One request
 * hashes it, and the others then find it among the known passwords. */
static bool is_being_hashed(const struct http *h, const struct check *c)
{
    LIST_FOREACH_LINK (it, &h->checks) {
        const struct check *other = container_of(it, struct check, link);
        if (bytes_equal(buf_bytes(&other->name), buf_bytes(&c->name)) &&
            bytes_equal_secret(buf_bytes(&other->secret),
                               buf_bytes(&c->secret))) {
            return true;
        }
    }
    return false;
}

/* A copy of a stored key saves a visit to the cluster thread. It is valid until
 * any setting changes. These return a new reference, or NULL. */
static json_t *copy_key(struct http *h, const struct check *c)
{
    json_t *key = parse(&c->key);
    if (h->used_keys_version != c->version) {
        h->used_keys_version = c->version;
        (void)json_object_clear(h->used_keys);
    }
    if (key != NULL && c->key_scoped) {
        (void)json_object_set_new(key, SCOPE_FIELD, json_true());
    }
    if (key != NULL) {
        (void)json_object_setn(h->used_keys, (const char *)c->name.data,
                               c->name.len, key);
    }
    return key;
}

static json_t *copied_key(const struct http *h, struct bytes name)
{
    if (h->used_keys_version != replica_settings_version(h->replica)) {
        return NULL;
    }
    return json_incref(
        json_object_getn(h->used_keys, (const char *)name.p, name.len));
}

/* Consumes `key`, which may be NULL. */
static bool takes_key(struct request *q, struct check *c, json_t *key)
{
    bool fits =
        c->what.keys && key != NULL && key_fits(key, buf_bytes(&c->secret));
    if (fits) {
        struct account a = {.name = buf_bytes(&c->name),
                            .role = role_parse(json_get_bytes(key, "role")),
                            .by_key = true};
        a.scoped = c->key_scoped ||
                   json_is_true(json_object_get(key, SCOPE_FIELD));
        if (key == key_from_file(q->http, a.name)) {
            auth_note_right(q->http->auth, request_address(q), a.name);
        }
        c->what.then(q, &a);
    }
    json_decref(key);
    return fits;
}

static void found(struct request *q, struct job *j)
{
    struct check *c = (struct check *)j;
    struct http *h = q->http;
    if (is_being_hashed(h, c)) {
        job_pause(j, SAME_CHECK_POLL_MS, found);
        return;
    }
    /* A secret of 256 random bits cannot be guessed: who has it never waits.
     * A secret from the file was chosen by a person, so it is rate-limited. */
    if (takes_key(q, c, copy_key(h, c)) || must_wait(q, c) ||
        takes_key(q, c, json_incref(key_from_file(h, buf_bytes(&c->name))))) {
        return;
    }
    take_user(h, c);
    if (c->account.role != ROLE_NONE &&
        auth_is_known(h->auth, buf_bytes(&c->hash), buf_bytes(&c->secret))) {
        auth_note_address(h->auth, request_address(q), buf_bytes(&c->name));
        c->what.then(q, &c->account);
    } else if (q->again == NULL) {
        /* It may have been made on another node a moment ago. */
        q->again = c->what.again;
        fresh_wait(q, q->again);
    } else if (c->account.role == ROLE_NONE && node_is_starting(h) &&
               key_from_file(h, buf_bytes(&c->name)) == NULL) {
        /* The account may be in the log that this node has yet to apply. */
        request_refuse(q, REASON_SERVER_UNAVAILABLE, NODE_STARTING_TEXT);
    } else if (may_hash(q)) {
        list_push_back(&h->checks, &c->link);
        job_hasher(h, q, j, hash_run, hashed);
    }
}

void account_check(struct request *q, const struct account_question *what)
{
    if (what->name.len > AUTH_NAME_MAX || what->secret.len > PASSWORD_LEN_MAX) {
        request_error(q, 401, "BAD_USERNAME_OR_PWD",
                      "user name or password is too long; the limits are 64 "
                      "and 256 bytes");
        return;
    }
    struct check *c = check_create(what->name);
    c->what = *what;
    buf_add(&c->secret, what->secret.p, what->secret.len);
    if (takes_key(q, c, copied_key(q->http, what->name))) {
        check_drop(&c->job);
        mem_free(c);
    } else {
        job_cluster(q->http, q, &c->job, check_run, found);
    }
}

/* ---- a new password */
struct hashing {
    struct job job;
    struct buf name, password, hash;
    job_done_fn *then;
};

static void hashing_drop(struct job *j)
{
    struct hashing *n = (struct hashing *)j;
    buf_close(&n->name);
    wipe(&n->password);
    wipe(&n->hash);
}

static void make_hash(void *owner, struct job *j)
{
    struct hashing *n = (struct hashing *)j;
    if (record_add_argon2id(&n->hash, buf_bytes(&n->password)) != 0) {
        fatal("admin", "argon2id is not available");
    }
}

static void made_hash(struct request *q, struct job *j)
{
    struct hashing *n = (struct hashing *)j;
    json_t *password =
        json_pack("{s:s%,s:I}", "hash", n->hash.data, n->hash.len, "changed_at",
                  (json_int_t)clock_wall_ms());
    record_set(q, "password", buf_bytes(&n->name), password, n->then);
    json_decref(password);
}

void account_set_password(struct request *q, struct bytes name,
                          struct bytes password, job_done_fn *done)
{
    struct hashing *n = mem_zalloc(1, sizeof *n);
    n->job.drop = hashing_drop;
    n->then = done;
    buf_add(&n->name, name.p, name.len);
    buf_add(&n->password, password.p, password.len);
    job_hasher(q->http, q, &n->job, make_hash, made_hash);
}

const char *password_wrong(struct bytes password)
{
    if (password.len < PASSWORD_LEN_MIN) {
        return "password must be at least 8 characters long";
    }
    return password.len > PASSWORD_LEN_MAX
               ? "password must be at most 256 bytes long"
               : NULL;
}
