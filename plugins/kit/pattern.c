#include "plugins/kit/pattern.h"

#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"

#include <pthread.h>
#include <stdio.h>

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#define CACHE_SLOTS    1024u /* direct-mapped */
#define HEAP_LIMIT_KIB 1024u
/* \C matches one byte, and could end in the middle of a character. */
#define UTF_OPTIONS (PCRE2_UTF | PCRE2_NEVER_BACKSLASH_C)

struct cache {
    pcre2_match_context *limits;
    pcre2_match_data *match;
    struct slot {
        struct buf source;
        pcre2_code *code;
    } slots[CACHE_SLOTS];
};

static pthread_once_t key_once = PTHREAD_ONCE_INIT;
static pthread_key_t cache_key;

static void cache_destroy(void *arg)
{
    struct cache *cache = arg;
    for (size_t i = 0; i < CACHE_SLOTS; i++) {
        buf_close(&cache->slots[i].source);
        pcre2_code_free(cache->slots[i].code);
    }
    pcre2_match_data_free(cache->match);
    pcre2_match_context_free(cache->limits);
    mem_free(cache);
}

static void create_key(void)
{
    if (pthread_key_create(&cache_key, cache_destroy) != 0) {
        fatal("plugin", "cannot create a thread-specific key");
    }
}

static struct cache *thread_cache(void)
{
    (void)pthread_once(&key_once, create_key);
    struct cache *cache = pthread_getspecific(cache_key);
    if (cache != NULL) {
        return cache;
    }
    cache = mem_zalloc(1, sizeof *cache);
    cache->limits = pcre2_match_context_create(NULL);
    cache->match = pcre2_match_data_create(1, NULL);
    if (cache->limits == NULL || cache->match == NULL ||
        pthread_setspecific(cache_key, cache) != 0) {
        fatal("plugin", "out of memory");
    }
    (void)pcre2_set_match_limit(cache->limits, PATTERN_STEPS_MAX);
    (void)pcre2_set_heap_limit(cache->limits, HEAP_LIMIT_KIB);
    return cache;
}

/* PCRE2 rejects NULL even with a length of 0. */
static const uint8_t *non_null(struct bytes text)
{
    return text.len == 0 ? (const uint8_t *)"" : text.p;
}

static pcre2_code *compile(struct bytes pattern, uint32_t options, int *error,
                           size_t *offset)
{
    return pcre2_compile(non_null(pattern), pattern.len,
                         options | PCRE2_DOLLAR_ENDONLY, error, offset, NULL);
}

/* Versions before 0.3.0 matched bytes. A stored pattern that is valid only that
 * way keeps its old meaning. */
static pcre2_code *compile_stored(struct bytes pattern)
{
    int error = 0;
    size_t offset = 0;
    pcre2_code *code = compile(pattern, UTF_OPTIONS, &error, &offset);
    return code != NULL ? code : compile(pattern, 0, &error, &offset);
}

bool pattern_validate(struct bytes pattern, char *error, size_t error_size)
{
    if (pattern.len == 0 || pattern.len > PATTERN_SIZE_MAX) {
        (void)snprintf(error, error_size,
                       "a pattern must be 1 to %u bytes long",
                       PATTERN_SIZE_MAX);
        return false;
    }
    int code = 0;
    size_t offset = 0;
    pcre2_code *compiled = compile(pattern, UTF_OPTIONS, &code, &offset);
    if (compiled == NULL) {
        uint8_t reason[120];
        (void)pcre2_get_error_message(code, reason, sizeof reason);
        (void)snprintf(error, error_size,
                       "invalid regular expression: %s at offset %zu",
                       (const char *)reason, offset);
        return false;
    }
    pcre2_code_free(compiled);
    return true;
}

enum pattern_result pattern_match(struct bytes pattern, struct bytes subject)
{
    struct cache *cache = thread_cache();
    uint64_t hash = hash_stable(0, non_null(pattern), pattern.len);
    struct slot *slot = &cache->slots[hash % CACHE_SLOTS];
    if (slot->code == NULL || !bytes_equal(buf_bytes(&slot->source), pattern)) {
        pcre2_code_free(slot->code);
        slot->code = compile_stored(pattern);
        buf_clear(&slot->source);
        buf_add(&slot->source, pattern.p, pattern.len);
    }
    if (slot->code == NULL) {
        return PATTERN_FAILED;
    }
    int rc = pcre2_match(slot->code, non_null(subject), subject.len, 0, 0,
                         cache->match, cache->limits);
    return rc >= 0                     ? PATTERN_MATCH
           : rc == PCRE2_ERROR_NOMATCH ? PATTERN_NO_MATCH
                                       : PATTERN_FAILED;
}
