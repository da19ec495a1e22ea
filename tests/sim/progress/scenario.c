/* A scenario is written as "workload,fault,target". A wish is any subset of
 * these words, and a seed draws the others. */
#include "tests/sim/progress/progress.h"

#include <assert.h>
#include <stdio.h>

static const char *const target_names[TARGETS] = {"leader", "voter", "replica",
                                                  "majority", "all"};

/* A scenario that has all words of a row is drawn only if the wish has them
 * too. The word "any" in a wish also admits the rows that fail. */
static const struct {
    const char *words;
    bool fails; /* otherwise it takes too much CPU time */
} on_request[] = {
    {"flood", false},
};

/* Moves *list past its first word, and returns that word. */
static struct bytes next_word(const char **list)
{
    struct bytes word = bytes_of(*list, strcspn(*list, ","));
    *list += word.len + ((*list)[word.len] == ',');
    return word;
}

static bool has_word(const char *list, struct bytes word)
{
    while (*list != '\0') {
        if (bytes_equal(next_word(&list), word)) {
            return true;
        }
    }
    return false;
}

static bool has_words(const char *list, const char *words)
{
    while (*words != '\0') {
        struct bytes word = next_word(&words);
        if (!has_word(list, word) && !bytes_equal_str(word, "any")) {
            return false;
        }
    }
    return true;
}

static bool may_draw(const char *scenario, const char *wish)
{
    bool any = has_word(wish, bytes_str("any"));
    for (size_t i = 0; i < sizeof on_request / sizeof *on_request; i++) {
        const char *words = on_request[i].words;
        if (has_words(scenario, words) && !has_words(wish, words) &&
            !(any && on_request[i].fails)) {
            return false;
        }
    }
    return true;
}

/* Calls `visit` for each scenario, until it returns false. */
static struct scenario find(bool (*visit)(void *ctx, const char *text),
                            void *ctx)
{
    for (const struct workload *w = progress_workloads; w->name != NULL; w++) {
        for (const struct fault *f = progress_faults; f->name != NULL; f++) {
            for (enum target t = 0; t < TARGETS; t++) {
                char text[SIM_SCENARIO_SIZE];
                (void)snprintf(text, sizeof text, "%s,%s,%s", w->name, f->name,
                               target_names[t]);
                if ((f->targets & 1u << t) != 0 && !visit(ctx, text)) {
                    return (struct scenario){w, f, t};
                }
            }
        }
    }
    return (struct scenario){0};
}

struct draw {
    const char *wish;
    uint64_t count; /* of the candidates so far */
    uint64_t wanted;
    char *out;
};

static bool visit_candidate(void *ctx, const char *text)
{
    struct draw *d = ctx;
    bool candidate = has_words(text, d->wish) && may_draw(text, d->wish);
    if (candidate && d->count++ == d->wanted) {
        (void)snprintf(d->out, SIM_SCENARIO_SIZE, "%s", text);
    }
    return true;
}

bool sim_progress_scenario(const char *wish, uint64_t seed, char *out)
{
    struct draw all = {.wish = wish == NULL ? "" : wish, .out = out};
    (void)find(visit_candidate, &all);
    if (all.count == 0) {
        return false;
    }
    /* A prime stride: a range of seeds covers the candidates evenly. */
    struct draw one = {.wish = all.wish,
                       .wanted = (seed + seed / all.count) * 7919 % all.count,
                       .out = out};
    (void)find(visit_candidate, &one);
    return true;
}

static bool visit_other(void *ctx, const char *text)
{
    return strcmp(*(const char **)ctx, text) != 0;
}

struct scenario scenario_parse(const char *text)
{
    struct scenario s = find(visit_other, &text);
    assert(s.workload != NULL);
    return s;
}
