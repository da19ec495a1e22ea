#include "plugins/postgresql/rows.h"

#include "base/base64.h"
#include "plugins/api/delivery_rules.h"
#include "plugins/kit/error_line.h"
#include "plugins/kit/rights_json.h"
#include "plugins/passwd/digest.h"

#include <assert.h>
#include <openssl/evp.h>
#include <strings.h>

#define BOOL_OID  16u
#define BYTEA_OID 17u
/* More than any record's text, so that its buffer is never moved unwiped. */
#define RECORD_TEXT_SIZE 512u

/* ---- values */
/* Writes the value to the empty buffer `out`: bytea decoded, and a boolean as
 * "true" or "false". NULL and a missing column are empty. */
static struct bytes read_value(struct buf *out, const PGresult *rows, int row,
                               const char *name)
{
    int column = PQfnumber(rows, name);
    if (column < 0 || PQgetisnull(rows, row, column)) {
        return (struct bytes){0};
    }
    const char *text = PQgetvalue(rows, row, column);
    if (PQftype(rows, column) == BOOL_OID) {
        buf_add_str(out, text[0] == 't' ? "true" : "false");
    } else if (PQftype(rows, column) == BYTEA_OID) {
        size_t size = 0;
        unsigned char *decoded =
            PQunescapeBytea((const unsigned char *)text, &size);
        assert(decoded != NULL); /* only if there is no memory */
        buf_add(out, decoded, size);
        explicit_bzero(decoded, size);
        PQfreemem(decoded);
    } else {
        buf_add_str(out, text);
    }
    return buf_bytes(out);
}

static void wipe_and_close(struct buf *secret)
{
    if (secret->cap > 0) {
        explicit_bzero(secret->data, secret->cap);
    }
    buf_close(secret);
}

/* ---- logins */
/* As in EMQX: true, or a whole number from 1 on. */
static bool is_true(struct bytes value)
{
    bool positive = false;
    for (size_t i = 0; i < value.len; i++) {
        if (value.p[i] < '0' || value.p[i] > '9') {
            return bytes_equal_str(value, "true");
        }
        positive |= value.p[i] != '0';
    }
    return positive;
}

static bool starts_with(struct bytes text, const char *prefix)
{
    size_t size = strlen(prefix);
    return text.len >= size && memcmp(text.p, prefix, size) == 0;
}

/* EMQX stores a plain password together with its salt. Comparing the digests of
 * both sides takes the same time for any password, and hides its length. */
static const char *read_plain(struct record *out, const char *salt_position,
                              struct bytes stored, struct bytes salt)
{
    if (strcasecmp(salt_position, "disable") == 0) {
        salt = (struct bytes){0};
    }
    if (salt.len > RECORD_SALT_MAX) {
        return "salt is longer than 64 bytes";
    }
    if (stored.len <= salt.len) {
        return "password is empty";
    }
    *out =
        (struct record){.kind = RECORD_SALTED,
                        .salt_first = strcasecmp(salt_position, "prefix") == 0,
                        .salt_size = (uint8_t)salt.len};
    (void)bytes_put(out->salt, salt);
    (void)digest_find(bytes_str("sha256"), &out->digest);
    out->hash_size = (uint8_t)digest_size(out->digest);
    return EVP_Digest(stored.p, stored.len, out->hash, NULL,
                      digest_method(out->digest), NULL) == 1
               ? NULL
               : "SHA-256 is not available";
}

/* Appends PBKDF2$DIGEST$ITERATIONS$SALT$HASH with its salt in Base64. */
static void add_with_encoded_salt(struct buf *out, struct bytes hash)
{
    size_t start = 0;
    unsigned field = 0;
    for (size_t i = 0; i < hash.len; i++) {
        if (hash.p[i] != '$') {
            continue;
        }
        struct bytes text = bytes_of(hash.p + start, i - start);
        if (field++ == 3) {
            base64_encode(out, text, true);
        } else {
            buf_add(out, text.p, text.len);
        }
        buf_add_u8(out, '$');
        start = i + 1;
    }
    buf_add(out, hash.p + start, hash.len - start);
}

/* Returns NULL, or why the hash is unusable. */
static const char *read_hash(struct record *out,
                             const struct login_format *format,
                             struct bytes hash, struct bytes salt)
{
    const struct record_emqx *emqx = &format->emqx;
    if (hash.len == 0) {
        return "password hash is NULL or empty";
    }
    if (strcasecmp(emqx->algorithm, "plain") == 0) {
        return read_plain(out, emqx->salt_position, hash, salt);
    }
    struct buf text = {0};
    const char *error = NULL;
    (void)buf_reserve(&text, RECORD_TEXT_SIZE);
    bool is_go_auth = starts_with(hash, RECORD_GO_AUTH_PREFIX);
    if (is_go_auth && format->literal_salt) {
        add_with_encoded_salt(&text, hash);
    } else if (is_go_auth || starts_with(hash, "$")) {
        buf_add(&text, hash.p, hash.len); /* it names its own algorithm */
    } else {
        /* The start of a PBKDF2 key does not depend on the key's length. */
        size_t digits_max = (size_t)RECORD_HASH_MAX * 2;
        if (strcasecmp(emqx->algorithm, "pbkdf2") == 0 &&
            hash.len > digits_max) {
            hash.len = digits_max;
        }
        error = record_add_emqx(&text, emqx, hash, salt);
    }
    if (error == NULL) {
        error = record_parse(out, buf_bytes(&text));
    }
    wipe_and_close(&text);
    return error;
}

enum login_row_status login_row_read(struct login_row *out,
                                     const PGresult *rows,
                                     const struct login_format *format,
                                     char *error)
{
    assert(PQntuples(rows) > 0);
    const char *column =
        PQfnumber(rows, "password_hash") >= 0 ? "password_hash" : "password";
    if (PQfnumber(rows, column) < 0) {
        (void)error_line(error, "the result has no column password_hash; "
                                "rename one with AS password_hash");
        return LOGIN_ROW_NO_COLUMN;
    }
    struct buf hash = {0};
    struct buf salt = {0};
    struct buf flag = {0};
    const char *problem =
        read_hash(&out->record, format, read_value(&hash, rows, 0, column),
                  read_value(&salt, rows, 0, "salt"));
    out->superuser = is_true(read_value(&flag, rows, 0, "is_superuser"));
    wipe_and_close(&hash);
    wipe_and_close(&salt);
    buf_close(&flag);
    if (problem != NULL) {
        (void)error_line(error, "%s", problem);
        return LOGIN_ROW_UNUSABLE;
    }
    return LOGIN_ROW_OK;
}

/* ---- rules. A set is one byte, the answer if no rule matches, followed by
 * packed rules (rights.h). */

/* "username" and "clientid" are missing on purpose: tables use them to select
 * rows, with values such as '$all'. The last four are conditions of EMQX that
 * rights_parse() rejects; ignoring them would widen a rule. */
static const char *const rule_columns[] = {
    "permission",  "action",      "topic", "qos",     "retain",   "ipaddr",
    "username_re", "clientid_re", "zone",  "zone_re", "listener", "listener_re",
};

/* Returns false if the value is not text. An empty value counts as absent. */
static bool add_field(json_t *rule, const char *name, struct bytes value)
{
    if (value.len == 0) {
        return true;
    }
    if (strcmp(name, "qos") == 0 && value.p[0] == '{' &&
        value.p[value.len - 1] == '}') {
        value = bytes_of(value.p + 1, value.len - 2); /* an array */
    }
    return memchr(value.p, 0, value.len) == NULL &&
           json_object_set_new(
               rule, name, json_stringn((const char *)value.p, value.len)) == 0;
}

/* rights_parse() accepts a filter such as "secret#", which as a deny rule would
 * protect nothing. */
static bool has_valid_wildcards(const char *topic)
{
    const char *filter = strncmp(topic, "eq ", 3) == 0 ? topic + 3 : topic;
    for (const char *p = strpbrk(filter, "+#"); p != NULL;
         p = strpbrk(p + 1, "+#")) {
        if ((p > filter && p[-1] != '/') ||
            (p[1] != '\0' && (p[0] == '#' || p[1] != '/'))) {
            return false;
        }
    }
    return true;
}

/* Returns NULL with an error. */
static json_t *read_rule(const PGresult *rows, int row, char *error)
{
    json_t *rule = json_object();
    struct buf value = {0};
    for (size_t i = 0;
         rule != NULL && i < sizeof rule_columns / sizeof rule_columns[0];
         i++) {
        const char *name = rule_columns[i];
        buf_clear(&value);
        if (!add_field(rule, name, read_value(&value, rows, row, name))) {
            (void)error_line(error, "rule %d: %s is not UTF-8 text", row + 1,
                             name);
            json_decref(rule);
            rule = NULL;
        }
    }
    buf_close(&value);
    const char *topic = json_string_value(json_object_get(rule, "topic"));
    if (topic != NULL && !has_valid_wildcards(topic)) {
        (void)error_line(error,
                         "rule %d: + and # must be whole topic levels, "
                         "and # must come last",
                         row + 1);
        json_decref(rule);
        return NULL;
    }
    return rule;
}

int rule_set_read(struct buf *out, const PGresult *rows, bool incomplete,
                  char *error)
{
    assert(out->len == 0);
    int count = rows != NULL ? PQntuples(rows) : 0;
    int status = 0;
    json_t *list = json_array();
    for (int row = 0; status == 0 && row < count; row++) {
        status = json_array_append_new(list, read_rule(rows, row, error));
    }
    /* After a failure, the output holds the rules before the malformed one. */
    char problem[RIGHTS_ERROR_SIZE];
    buf_add_u8(out, 0);
    if (!rights_parse(out, list, NULL, problem)) {
        status = error_line(error, "%s", problem);
    }
    out->data[0] = incomplete || status != 0 ? AVOCET_DENY : AVOCET_IGNORE;
    json_decref(list);
    return status;
}

int rule_set_judge(struct bytes set, const struct avocet_act *act,
                   const struct rights_names *names, struct buf *bypassed)
{
    assert(set.len > 1);
    struct bytes rules = bytes_of(set.p + 1, set.len - 1);
    if (act->action == DELIVERY_RULES_ACTION) {
        rules = rights_cut_after_denials(rules);
        buf_add(bypassed, rules.p, rules.len);
        return rules.len > 0 ? AVOCET_ALLOW : AVOCET_IGNORE;
    }
    int answer = rights_judge(rules, act, names);
    answer = answer == AVOCET_IGNORE ? set.p[0] : answer;
    if (answer == AVOCET_ALLOW || answer == AVOCET_IGNORE) {
        rights_find_bypassed(bypassed, rules, act, names);
    }
    return answer;
}
