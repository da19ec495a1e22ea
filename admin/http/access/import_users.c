/* POST /authentication/{id}/import_users: MQTT users in EMQX 5's import format.
 */
#include "admin/http/access/authenticator.h"
#include "admin/http/access/database.h"
#include "admin/http/access/db_batch.h"
#include "admin/http/access/handlers.h"
#include "admin/http/access/user_file.h"
#include "admin/http/auth/accounts.h"
#include "admin/http/core/context.h"
#include "admin/http/core/multipart.h"
#include "admin/http/core/records.h"
#include "admin/http/validate/validate_common.h"
#include "base/mem.h"
#include "plugins/passwd/bcrypt.h"

#include "admin/http/core/wipe.h"
/* Each takes tens of milliseconds to hash. */
#define PLAIN_PASSWORDS_MAX 10000u

struct import {
    struct db_batch batch; /* first */
    const struct query *query;
    json_t *algorithm; /* owns the strings of `how` */
    struct record_emqx how;
    struct buf plain; /* users to hash: name, superuser, password, salt */
    size_t plain_count;
};

static void import_close(void *state)
{
    struct import *im = state;
    db_batch_close(&im->batch);
    json_decref(im->algorithm);
    buf_wipe(&im->plain);
}

/* Returns NULL, or why the record is refused. */
static const char *add_user(struct import *im, struct bytes name,
                            struct database_user user)
{
    struct record record;
    struct buf value = {0};
    if (record_parse(&record, user.hash) != NULL) {
        return "password_record is not in a supported format";
    }
    database_user_add(&value, &user);
    db_batch_add(&im->batch, DATABASE_USERS, name, buf_bytes(&value));
    buf_wipe(&value);
    return NULL;
}

/* ---- plain passwords: one per job, so that logins are served in between */

struct hashing {
    struct job job;
    struct reader queue;
    const char *salt_position;
    struct bytes name;
    bool superuser;
    struct buf record;
    const char *error;
};

static void hashing_drop(struct job *j)
{
    buf_wipe(&((struct hashing *)j)->record);
}

static void hash_next(void *owner, struct job *j)
{
    struct hashing *h = (struct hashing *)j;
    const struct record_emqx how = {.algorithm = "plain",
                                    .salt_position = h->salt_position};
    h->name = reader_blob(&h->queue);
    h->superuser = reader_u8(&h->queue) != 0;
    struct bytes password = reader_blob(&h->queue);
    struct bytes salt = reader_blob(&h->queue);
    buf_clear(&h->record);
    h->error = record_add_emqx(&h->record, &how, password, salt);
}

static void hashed(struct request *q, struct job *j)
{
    struct hashing *h = (struct hashing *)j;
    struct database_user user = {.superuser = h->superuser,
                                 .hash = buf_bytes(&h->record)};
    const char *error =
        h->error != NULL ? h->error : add_user(q->state, h->name, user);
    if (error != NULL) {
        request_error(q, 400, "BAD_REQUEST", "user \"%s\": %s",
                      BYTES_TEXT(h->name), error);
    } else if (reader_left(&h->queue) == 0) {
        db_batch_commit(q);
    } else {
        request_hurry(q, REQUEST_TIMEOUT_MS);
        job_hasher(q->http, q, j, hash_next, hashed);
    }
}

static void hash_plain_passwords(struct request *q, struct import *im)
{
    struct hashing *h = mem_zalloc(1, sizeof *h);
    h->job.drop = hashing_drop;
    h->queue = reader_of(buf_bytes(&im->plain));
    h->salt_position = im->how.salt_position;
    job_hasher(q->http, q, &h->job, hash_next, hashed);
}

static const char *queue_plain(struct import *im, const struct user_row *row)
{
    bool salted = row->password.len == 0;
    struct bytes password = salted ? row->password_hash : row->password;
    struct bytes salt = salted ? row->salt : (struct bytes){0};
    if (password.len > PASSWORD_LEN_MAX + salt.len) {
        return "the password is longer than 256 bytes";
    }
    if (++im->plain_count > PLAIN_PASSWORDS_MAX) {
        return "one request imports at most 10000 plain passwords; split the "
               "file";
    }
    buf_add_blob(&im->plain, row->user_id);
    buf_add_u8(&im->plain, row->superuser);
    buf_add_blob(&im->plain, password);
    buf_add_blob(&im->plain, salt);
    return NULL;
}

/* ---- rows */

static const char *check_type(const struct import *im,
                              const struct user_row *row)
{
    bool plain = row->password.len > 0;
    if (plain && row->salt.len > 0) {
        return "a plain password has no salt; if it is a hash, name the "
               "column password_hash";
    }
    if (query_allows(im->query, "type", bytes_str(plain ? "plain" : "hash"))) {
        return NULL;
    }
    return plain ? "type=hash needs password_hash, but the row has password"
                 : "type=plain needs password, but the row has a hash";
}

static const char *add_row(void *ctx, const struct user_row *row)
{
    struct import *im = ctx;
    struct database_user user = {.superuser = row->superuser,
                                 .hash = row->password_record};
    const char *error = database_name_wrong(row->user_id);
    error = error != NULL ? error : check_type(im, row);
    error = error != NULL
                ? error
                : db_batch_claim(&im->batch, DATABASE_USERS, row->user_id);
    if (error != NULL) {
        return error;
    }
    if (user.hash.len > 0) {
        return add_user(im, row->user_id, user);
    }
    if (row->password.len > 0 ||
        bytes_equal_str(json_get_bytes(im->algorithm, "name"), "plain")) {
        return queue_plain(im, row);
    }
    im->batch.hashes += !bcrypt_has_prefix(row->password_hash);
    struct buf record = {0};
    error = record_add_emqx(&record, &im->how, row->password_hash, row->salt);
    user.hash = buf_bytes(&record);
    error = error != NULL ? error : add_user(im, row->user_id, user);
    buf_wipe(&record);
    return error;
}

/* ---- the request */

/* The authenticator's hash settings, overridden by the query. Consumes
 * `stored`, which may be NULL. */
static json_t *algorithm_of(const struct query *query, json_t *stored)
{
    static const char *const names[][2] = {{"algorithm", "name"},
                                           {"salt_position", "salt_position"},
                                           {"mac_fun", "mac_fun"}};
    struct bytes name = query_get(query, "algorithm");
    json_int_t iterations = 0;
    if (stored == NULL ||
        (name.p != NULL &&
         !bytes_equal(name, json_get_bytes(stored, "name")))) {
        json_decref(stored);
        stored = json_object();
    }
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        struct bytes value = query_get(query, names[i][0]);
        if (value.p != NULL) {
            json_object_set_new(stored, names[i][1], json_bytes(value));
        }
    }
    if (parse_integer(query_get(query, "iterations"), &iterations)) {
        json_object_set_new(stored, "iterations", json_integer(iterations));
    }
    return stored;
}

static void read_file(struct request *q, struct job *j)
{
    struct import *im = request_state(q, sizeof *im, import_close);
    struct validation result = {0};
    struct bytes content = request_content(q);
    im->query = &q->query;
    im->algorithm =
        algorithm_of(&q->query, record_only((struct setting_rows *)j));
    im->how = authenticator_hash(im->algorithm);
    const char *error = record_emqx_validate(&im->how);
    if (error == NULL) {
        error = multipart_unwrap(request_header(q, "Content-Type"), &content);
    }
    if (error == NULL && !user_file_read(content, add_row, im, &result)) {
        error = result.error;
    }
    if (error != NULL) {
        request_error(q, 400, "BAD_REQUEST", "nothing was imported: %s", error);
        return;
    }
    if (result.ignored[0] != '\0') {
        request_warn(q, "ignored unknown columns: %s", result.ignored);
    }
    if (result.skipped_lines > 0) {
        request_warn(q, "skipped %zu line%s above the header row",
                     result.skipped_lines,
                     result.skipped_lines == 1 ? "" : "s");
    }
    request_hurry(q, REQUEST_TIMEOUT_MS);
    if (im->plain_count > 0) {
        hash_plain_passwords(q, im);
    } else {
        db_batch_commit(q);
    }
}

void api_mqtt_users_import(struct request *q)
{
    if (authenticator_check_id(q)) {
        authenticator_read(q, read_file);
    }
}
