/* Password files: what is taken is within its limits, and everybody who is in
 * the file is found. The input is the file. */
#include "plugins/passwd/users.h"

#include <assert.h>

#define ITERATIONS_TRIED 4u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static size_t valid_lines;

static void check_record(const struct record *r)
{
    bool same = true;
    assert(r->salt_size > 0 || r->kind >= RECORD_SALTED);
    assert(r->salt_size <= RECORD_SALT_MAX);
    assert(r->hash_size >= 16 && r->hash_size <= RECORD_HASH_MAX);
    assert(r->iterations <= RECORD_ITERATIONS_MAX);
    assert(r->memory_kib <= RECORD_MEMORY_MAX);
    assert(r->lanes <= RECORD_LANES_MAX);
    assert(r->kind != RECORD_ARGON2ID ||
           (r->iterations > 0 && r->memory_kib >= 8 * r->lanes));
    assert(r->kind != RECORD_SCRAM || r->iterations >= SCRAM_ITERATIONS_MIN);
    if (!record_is_slow(r) ||
        ((r->kind == RECORD_PBKDF2 || r->kind == RECORD_PBKDF2_DIGEST ||
          r->kind == RECORD_PBKDF2_GO_AUTH) &&
         r->iterations <= ITERATIONS_TRIED)) {
        assert(record_verify(r, bytes_str("no password"), &same) == 0);
        assert(!same);
    }
}

/* Every valid line names a user that is found. */
static int check_entry(void *ctx, struct lines *lines, struct bytes name,
                       struct bytes hash, char *error, size_t error_size)
{
    const struct users *u = ctx;
    struct record parsed;
    bool valid = name.len <= UINT16_MAX && record_parse(&parsed, hash) == NULL;
    assert(name.len > 0);
    for (size_t i = 0; i < name.len; i++) {
        valid = valid && name.p[i] >= 0x20 && name.p[i] != 0x7F;
    }
    if (valid) {
        const struct record *r = users_find(u, name);
        assert(r != NULL);
        check_record(r);
        assert(users_stand_in(u, name, false, &parsed));
        check_record(&parsed);
        assert(users_stand_in(u, name, true, &parsed) == users_have_scram(u));
        valid_lines++;
    }
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct lines lines;
    struct users *u = NULL;
    char error[256] = "";
    lines_of(&lines, bytes_of(data, size), "pw");
    int rc = users_create(&u, &lines, error, sizeof error);
    assert((rc == 0) == (error[0] == '\0'));
    if (rc == 0) {
        lines.at = 0;
        valid_lines = 0;
        assert(lines_read_entries(&lines, "", check_entry, u, error,
                                  sizeof error) == 0);
        struct record any;
        assert(users_stand_in(u, bytes_str("x"), false, &any) ==
               (valid_lines > 0));
    }
    users_destroy(u);
    lines_close(&lines);
    return 0;
}
