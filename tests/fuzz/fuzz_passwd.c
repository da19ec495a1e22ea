/* Password files: what is taken is within its limits, and everybody who is in
 * the file is found. The input is the file. */
#include "plugins/passwd/users.h"

#include <assert.h>

#define ITERATIONS_TRIED 4u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_record(const struct record *r)
{
    bool same = true;
    assert(r->salt_size > 0 || record_level(r) > 1);
    assert(r->salt_size <= RECORD_SALT_MAX);
    assert(r->hash_size >= 16 && r->hash_size <= RECORD_HASH_MAX);
    assert(r->iterations <= RECORD_ITERATIONS_MAX);
    assert(r->memory_kib <= RECORD_MEMORY_MAX);
    assert(r->lanes <= RECORD_LANES_MAX);
    assert(r->kind != RECORD_ARGON2ID ||
           (r->iterations > 0 && r->memory_kib >= 8 * r->lanes));
    assert(r->kind != RECORD_SCRAM || r->iterations >= SCRAM_ITERATIONS_MIN);
    if (!record_is_slow(r) ||
        ((r->kind == RECORD_PBKDF2 || r->kind == RECORD_PBKDF2_DIGEST) &&
         r->iterations <= ITERATIONS_TRIED)) {
        assert(record_verify(r, bytes_str("no password"), &same) == 0);
        assert(!same);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct lines lines;
    struct users *u = NULL;
    struct record stand_in;
    struct bytes line;
    size_t count = 0;
    char error[256] = "";
    lines_of(&lines, bytes_of(data, size), "pw");
    int rc = users_create(&u, &lines, error, sizeof error);
    assert((rc == 0) == (error[0] == '\0'));
    lines.at = 0;
    while (rc == 0 && lines_next(&lines, &line)) {
        const uint8_t *colon = memchr(line.p, ':', line.len);
        assert(colon != NULL && colon != line.p);
        struct bytes name = bytes_of(line.p, (size_t)(colon - line.p));
        const struct record *r = users_find(u, name);
        assert(r != NULL);
        check_record(r);
        assert(users_stand_in(u, name, false, &stand_in));
        check_record(&stand_in);
        assert(users_stand_in(u, name, true, &stand_in) == users_have_scram(u));
        count++;
    }
    assert(rc != 0 || users_count(u) == count);
    users_destroy(u);
    lines_close(&lines);
    return 0;
}
