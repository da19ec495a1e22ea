/* Each reference of the policy keywords must list those of the parser. */
#include "admin/http/messages/group_row.h"
#include "broker/mqtt/share_fields.h"

#include <criterion/criterion.h>
#include <regex.h>
#include <stdio.h>

/* Takes an object that has a member for each documented keyword. */
static void expect_keywords(json_t *documented)
{
    const struct share_policy policy = share_policy_default();
    struct share_field field;
    for (size_t i = 0; share_field_at(&policy, i, &field); i++) {
        cr_expect_eq(json_object_del(documented, field.keyword), 0,
                     "%s is not documented", field.keyword);
    }
    cr_expect_eq(json_object_size(documented), 0, "%s is not a keyword",
                 json_object_iter_key(json_object_iter(documented)));
    json_decref(documented);
}

static void add_keywords(json_t *found, char *list)
{
    const char *word = NULL;
    while ((word = strtok_r(list, "#|`,: ", &list)) != NULL) {
        json_object_set_new(found, word, json_true());
    }
}

/* Returns the words in the matches of `entry`, in one section of a file. */
static json_t *keywords_in(const char *path, const char *heading,
                           const char *title, const char *entry)
{
    char line[1024];
    regex_t pattern;
    regmatch_t match;
    bool in_section = false;
    json_t *found = json_object();
    FILE *file = fopen(path, "re");
    cr_assert_not_null(file);
    cr_assert_eq(regcomp(&pattern, entry, REG_EXTENDED), 0);
    while (fgets(line, sizeof line, file) != NULL) {
        if (strncmp(line, heading, strlen(heading)) == 0) {
            in_section = strstr(line, title) != NULL;
        } else if (in_section && regexec(&pattern, line, 1, &match, 0) == 0) {
            line[match.rm_eo] = '\0';
            add_keywords(found, line);
        }
    }
    regfree(&pattern);
    (void)fclose(file);
    return found;
}

Test(policy_keywords, the_api_schema_lists_them)
{
    json_t *api =
        json_load_file(SOURCE_DIR "/admin/api-docs/api.json", 0, NULL);
    json_t *fields = NULL;
    cr_assert_eq(json_unpack(api, "{s:{s:{s:O}}}", "schemas", "Policy",
                             "properties", &fields),
                 0);
    expect_keywords(fields);
    json_decref(api);
}

Test(policy_keywords, the_configuration_file_lists_them)
{
    expect_keywords(keywords_in(SOURCE_DIR "/deploy/avocet.conf", "# ---- ",
                                "Shared subscriptions",
                                "^# [a-z0-9_]+(, [a-z0-9_]+)*:"));
}

Test(policy_keywords, the_manual_lists_them)
{
    expect_keywords(keywords_in(SOURCE_DIR "/docs/reference/policies.md", "# ",
                                "Policy keywords", "^[|] `[^|]*"));
}

Test(policy_keywords, a_response_shows_each_type_of_value)
{
    const struct bytes words = bytes_str(
        "dead_letter=true fair=true key=7 max_bytes=5000000000 on_reject=retry "
        "prefetch=9 tenant=42");
    char error[256];
    struct share_policy policy = share_policy_default();
    cr_assert_eq(share_policy_apply(&policy, words, error), 0);
    json_t *expected =
        json_pack("{ss sb ss sI ss si ss}", "dead_letter", "true", "fair", 1,
                  "key", "7", "max_bytes", 5000000000LL, "on_reject", "retry",
                  "prefetch", 9, "tenant", "42");
    json_t *shown = group_words_json(words);
    cr_assert(json_equal(shown, expected));
    json_object_update_existing_new(shown, group_policy_json(&policy));
    cr_assert(json_equal(shown, expected));
    json_decref(shown);
    json_decref(expected);
}
