#include "storage/journal_set.h"

#include "base/error.h"

#include <assert.h>

static const char *const names[JOURNAL_SET_MAX] = {JOURNAL_FILE,
                                                   JOURNAL_SECOND_FILE};

static unsigned slot_of(uint64_t generation, unsigned count)
{
    return count == 2 && generation % 2 == 0;
}

static size_t frame_max(unsigned count)
{
    return count == 2 ? JOURNAL_FRAME_MAX : JOURNAL_SMALL_FRAME;
}

static struct journal_file file_of(const char *directory, unsigned slot,
                                   unsigned count)
{
    return (struct journal_file){.directory = directory,
                                 .name = names[slot],
                                 .frame_max = frame_max(count)};
}

static struct journal *journal_of(const struct journal_set *set, unsigned age)
{
    assert(age < set->count);
    return set->files[slot_of(set->generation + age, set->count)];
}

static struct journal *current(const struct journal_set *set)
{
    return journal_of(set, set->rotated);
}

/* ---- the files */

/* Whether `generation` is only in the other generation's file. It would be read
 * as empty there, because it is older than expected. */
static bool swapped(const char *directory, unsigned count, uint64_t generation)
{
    const struct journal_file own =
        file_of(directory, slot_of(generation, count), count);
    const struct journal_file other =
        file_of(directory, slot_of(generation + 1, count), count);
    return count == 2 && journal_generation(&other) == generation &&
           journal_generation(&own) != generation;
}

int journal_set_open(struct journal_set *set, const char *directory,
                     unsigned count, uint64_t generation, uint64_t first_index,
                     bool sync)
{
    assert(set->count == 0 && count > 0 && count <= JOURNAL_SET_MAX);
    if (swapped(directory, count, generation)) {
        return ERR_CORRUPT;
    }
    for (unsigned age = 0; age < count; age++) {
        unsigned slot = slot_of(generation + age, count);
        const struct journal_file file = file_of(directory, slot, count);
        struct journal *j = NULL;
        int rc = journal_open(&j, &file, generation + age, first_index, sync);
        if (rc != 0) {
            return rc;
        }
        size_t n = 0;
        (void)journal_records(j, &n);
        first_index += n;
        set->files[slot] = j;
        set->rotated = age > 0 && n > 0;
    }
    set->count = count;
    set->generation = generation;
    return 0;
}

int journal_set_create(struct journal_set *set, const char *directory,
                       unsigned count, bool sync)
{
    assert(count <= JOURNAL_SET_MAX);
    int rc = 0;
    for (unsigned slot = 0; rc == 0 && slot < count; slot++) {
        if (set->files[slot] == NULL) {
            const struct journal_file file = file_of(directory, slot, count);
            struct journal *j = NULL;
            rc = journal_create(&j, &file, sync);
            set->files[slot] = j;
        }
    }
    return rc;
}

static bool exists(const char *directory, unsigned slot)
{
    const struct journal_file file = file_of(directory, slot, JOURNAL_SET_MAX);
    return journal_exists(&file);
}

bool journal_set_exists(const char *directory)
{
    return exists(directory, 0) || exists(directory, 1);
}

/* The generations are taken from the files. An older file that does not
 * directly precede the newer one may hold entries that were truncated. */
static int salvage_without_lmdb(const char *directory, struct log_salvage *s)
{
    unsigned count = exists(directory, 1) ? 2 : 1;
    struct journal_file files[JOURNAL_SET_MAX];
    uint64_t generations[JOURNAL_SET_MAX];
    for (unsigned slot = 0; slot < JOURNAL_SET_MAX; slot++) {
        files[slot] = file_of(directory, slot, count);
        generations[slot] = journal_generation(&files[slot]);
    }
    unsigned newer = generations[1] > generations[0];
    unsigned older = 1 - newer;
    int rc = 0;
    if (generations[older] > 0 &&
        generations[older] + 1 == generations[newer]) {
        rc = journal_salvage(&files[older], generations[older], s);
    }
    if (rc == 0 && generations[newer] > 0) {
        rc = journal_salvage(&files[newer], generations[newer], s);
    }
    s->end_lost = true; /* later entries may have gone to LMDB */
    return rc;
}

/* A file with a later generation than LMDB expects shows that LMDB has lost a
 * transaction. If that was a move, the older file continues the newer one. */
static int salvage_reused(const char *directory, unsigned count, unsigned shift,
                          uint64_t generation, struct log_salvage *s)
{
    int rc = 0;
    for (unsigned age = 0; rc == 0 && age < count; age++) {
        const struct journal_file file =
            file_of(directory, slot_of(generation + age + shift, count), count);
        uint64_t found = journal_generation(&file);
        if (count == 2 && found == generation + 2) {
            rc = journal_salvage(&file, found, s);
        }
        s->end_lost |= found > generation + age;
    }
    return rc;
}

int journal_set_salvage(const char *directory, unsigned count,
                        uint64_t generation, struct log_salvage *s)
{
    if (generation == 0) {
        return salvage_without_lmdb(directory, s);
    }
    unsigned shift = swapped(directory, count, generation);
    int rc = 0;
    for (unsigned age = 0; rc == 0 && age < count; age++) {
        const struct journal_file file =
            file_of(directory, slot_of(generation + age + shift, count), count);
        rc = journal_salvage(&file, generation + age, s);
    }
    if (rc != 0) {
        return rc;
    }
    return salvage_reused(directory, count, shift, generation, s);
}

void journal_set_close(struct journal_set *set)
{
    for (unsigned slot = 0; slot < JOURNAL_SET_MAX; slot++) {
        journal_close(set->files[slot]);
    }
}

/* ---- writing */

void journal_set_rotate(struct journal_set *set)
{
    /* A sealed file may end with a frame that the next one does not follow. */
    if (set->count == 2 && !set->rotated && !journal_set_sealed(set) &&
        journal_set_length(set) > 0) {
        set->rotated = true;
    }
}

int journal_set_append(struct journal_set *set,
                       const struct entry_record *records, size_t n)
{
    int rc = journal_append(current(set), records, n);
    if (rc == ERR_FULL && !set->rotated) {
        journal_set_rotate(set);
        rc = set->rotated ? journal_append(current(set), records, n) : rc;
    }
    return rc;
}

void journal_set_release(struct journal_set *set)
{
    assert(set->rotated);
    journal_restart(journal_of(set, 0), set->generation + 2,
                    frame_max(set->count));
    set->generation++;
    set->rotated = false;
}

void journal_set_seal(struct journal_set *set)
{
    if (set->count > 0) {
        journal_seal(current(set));
    }
}

bool journal_set_sealed(const struct journal_set *set)
{
    return set->count == 0 || journal_sealed(current(set));
}

uint64_t journal_set_next_generation(const struct journal_set *set,
                                     unsigned count)
{
    /* With two files: odd, and not adjacent to one that may have been used. */
    return count == 2 ? (set->generation + 3) | 1 : set->generation + 1;
}

void journal_set_restart(struct journal_set *set, unsigned count)
{
    assert(count >= set->count);
    set->generation = journal_set_next_generation(set, count);
    set->count = count;
    set->rotated = false;
    for (unsigned age = 0; age < count; age++) {
        journal_restart(journal_of(set, age), set->generation + age,
                        frame_max(count));
    }
}

/* ---- reading */

struct journal_span journal_set_span(const struct journal_set *set,
                                     unsigned age)
{
    struct journal_span span = {0};
    if (age < set->count) {
        span.records = journal_records(journal_of(set, age), &span.n);
    }
    return span;
}

size_t journal_set_length(const struct journal_set *set)
{
    return journal_set_span(set, 0).n + journal_set_span(set, 1).n;
}

int journal_set_scan(struct journal_set *set, uint64_t from, uint64_t to,
                     int (*fn)(void *ctx, const struct entry_record *rec),
                     void *ctx)
{
    /* This thread does not know which file is older, so the first is tried
     * before and after the second. */
    int rc = ERR_NOTFOUND;
    for (unsigned i = 0; rc == ERR_NOTFOUND && i <= JOURNAL_SET_MAX; i++) {
        struct journal *j = set->files[i % JOURNAL_SET_MAX];
        rc = j != NULL ? journal_scan(j, &from, to, fn, ctx) : rc;
    }
    return rc;
}
