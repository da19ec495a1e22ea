#include "broker/state/ground/delayed_names.h"

#include "base/hash.h"
#include "base/mem.h"

#include <assert.h>
#include <stdlib.h>

/* The user's part of the hash. Equal names are neighbours in the index. */
#define USER_BITS UINT64_C(0xffffff)

static uint64_t short_hash(struct bytes name)
{
    const struct bytes text = delayed_short_name(name);
    return hash_bytes(text.p, text.len);
}

static uint64_t user_hash(struct bytes username, struct bytes name)
{
    return (short_hash(name) & ~USER_BITS) |
           (hash_bytes(username.p, username.len) & USER_BITS);
}

static uint64_t topic_hash(struct bytes name, struct bytes topic)
{
    return hash_u64(short_hash(name)) ^ hash_bytes(topic.p, topic.len);
}

static struct pair name_pair(const struct delayed_view *v)
{
    return (struct pair){user_hash(v->username, v->name), v->id};
}

static struct pair topic_pair(const struct delayed_view *v)
{
    return (struct pair){topic_hash(v->name, v->message.topic), v->id};
}

/* ---- searching */

static struct name_search search_in(const struct pairs *index, uint64_t hash,
                                    uint64_t mask)
{
    return (struct name_search){
        .index = index,
        .pos = pairs_seek(index, (struct pair){hash & mask, 0}),
        .hash = hash & mask,
        .mask = mask};
}

uint64_t name_search_next(struct name_search *search)
{
    const struct pair *p = pairs_at(search->index, search->pos);
    if (p == NULL || (p->high & search->mask) != search->hash) {
        return 0;
    }
    search->pos = pairs_next(search->index, search->pos);
    return p->low;
}

struct name_search delayed_names_of_user(const struct delayed_names *names,
                                         struct bytes username,
                                         struct bytes name)
{
    return search_in(&names->by_name, user_hash(username, name), UINT64_MAX);
}

struct name_search delayed_names_of_anyone(const struct delayed_names *names,
                                           struct bytes name)
{
    return search_in(&names->by_name, short_hash(name), ~USER_BITS);
}

struct name_search delayed_names_with_topic(const struct delayed_names *names,
                                            struct bytes name,
                                            struct bytes topic)
{
    const struct name_search all = delayed_names_of_anyone(names, name);
    struct name_search probe = all;
    uint64_t first = name_search_next(&probe);
    return first == 0 || name_search_next(&probe) == 0
               ? all
               : search_in(&names->by_topic, topic_hash(name, topic),
                           UINT64_MAX);
}

void delayed_names_prefetch(struct delayed_names *names, struct bytes username,
                            struct bytes name)
{
    pairs_prefetch(&names->by_name,
                   (struct pair){user_hash(username, name), 0});
}

/* ---- changes */

void delayed_names_share(struct delayed_names *names,
                         const struct delayed_view *v)
{
    const struct pair entry = topic_pair(v);
    (void)pairs_remove(&names->by_topic, entry); /* from an earlier namesake */
    pairs_add(&names->by_topic, entry);
}

uint64_t delayed_names_add(struct delayed_names *names,
                           const struct delayed_view *v)
{
    const struct pair entry = name_pair(v);
    struct name_search others =
        search_in(&names->by_name, entry.high, ~USER_BITS);
    uint64_t first = name_search_next(&others);
    bool was_alone = first != 0 && name_search_next(&others) == 0;
    pairs_add(&names->by_name, entry);
    if (first != 0) {
        pairs_add(&names->by_topic, topic_pair(v));
    }
    return was_alone ? first : 0;
}

void delayed_names_remove(struct delayed_names *names,
                          const struct delayed_view *v)
{
    bool found = pairs_remove(&names->by_name, name_pair(v));
    assert(found);
    if (names->by_topic.count > 0) {
        (void)pairs_remove(&names->by_topic, topic_pair(v));
    }
}

/* ---- loading */

void delayed_names_load(struct delayed_names *names,
                        const struct delayed_view *v)
{
    size_t at = names->loaded_count++;
    names->loaded_names = mem_grow(names->loaded_names, &names->names_cap,
                                   at + 1, sizeof(struct pair));
    names->loaded_topics = mem_grow(names->loaded_topics, &names->topics_cap,
                                    at + 1, sizeof(struct pair));
    names->loaded_names[at] = name_pair(v);
    names->loaded_topics[at] = topic_pair(v);
}

static int compare_ids(const void *a, const void *b)
{
    uint64_t x = ((const struct pair *)a)->low;
    uint64_t y = ((const struct pair *)b)->low;
    return (x > y) - (x < y);
}

static bool are_namesakes(struct pair a, struct pair b)
{
    return ((a.high ^ b.high) & ~USER_BITS) == 0;
}

static void free_loaded(struct delayed_names *names)
{
    mem_free(names->loaded_names);
    mem_free(names->loaded_topics);
    *names = (struct delayed_names){.by_name = names->by_name,
                                    .by_topic = names->by_topic};
}

void delayed_names_loaded(struct delayed_names *names)
{
    struct pair *all = names->loaded_names;
    size_t count = names->loaded_count;
    pairs_add_all(&names->by_name, all, count); /* this sorts them */
    size_t shared = 0;
    bool follows_namesake = false;
    for (size_t i = 0; i < count; i++) {
        bool precedes_namesake =
            i + 1 < count && are_namesakes(all[i], all[i + 1]);
        if (follows_namesake || precedes_namesake) {
            const struct pair *entry = bsearch(&all[i], names->loaded_topics,
                                               count, sizeof *all, compare_ids);
            assert(entry != NULL);
            all[shared++] = *entry;
        }
        follows_namesake = precedes_namesake;
    }
    pairs_add_all(&names->by_topic, all, shared);
    free_loaded(names);
}

void delayed_names_close(struct delayed_names *names)
{
    free_loaded(names);
    pairs_close(&names->by_name);
    pairs_close(&names->by_topic);
}
