/* Checks that a node would accept every rule list that a converter returns. */
#ifndef TESTS_FUZZ_IMPORT_ACCESS_H
#define TESTS_FUZZ_IMPORT_ACCESS_H

#include "admin/import/access.h"
#include "plugins/database/database.h"

#include <assert.h>

static inline void check_rules(const json_t *rules)
{
    char error[REPORT_MESSAGE_SIZE];
    assert(json_array_size(rules) <= DATABASE_RULES_MAX);
    for (size_t i = 0; i < json_array_size(rules); i++) {
        assert(access_check_rule(json_array_get(rules, i), error));
    }
}

static inline void check_converter(json_t *(*convert)(struct bytes text,
                                                      struct report *report),
                                   struct bytes text)
{
    static const char *const kinds[] = {"users", "clients"};
    struct report report;
    report_init(&report);
    json_t *out = convert(text, &report);
    assert((out != NULL) == report_ok(&report));
    check_rules(json_object_get(out, "all"));
    for (size_t kind = 0; kind < 2; kind++) {
        const json_t *rows = json_object_get(out, kinds[kind]);
        for (size_t i = 0; i < json_array_size(rows); i++) {
            check_rules(json_object_get(json_array_get(rows, i), "rules"));
        }
    }
    json_decref(out);
    report_close(&report);
}

#endif
