#include "plugins/host/figures.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

static uint64_t found;

static void find(void *name, const char *metric, uint64_t value)
{
    if (strcmp(metric, name) == 0) {
        found = value;
    }
}

Test(figures, one_of_a_name_goes_on)
{
    int a = figures_find("http", "answers.allow");
    int b = figures_find("http", "time-outs");
    cr_assert_geq(a, 0);
    cr_assert_neq(a, b);
    figures_add(a, 3);
    cr_assert_eq(figures_find("http", "answers.allow"), a);
    figures_add(a, 4);
    figures_each(find, "plugin_http_answers_allow");
    cr_assert_eq(found, 7);
}

Test(figures, too_many_are_not_counted)
{
    char name[16];
    int last = 0;
    for (unsigned i = 0; i <= FIGURES_MAX; i++) {
        (void)snprintf(name, sizeof name, "n%u", i);
        last = figures_find("p", name);
    }
    cr_assert_lt(last, 0);
    figures_add(last, 1);
    figures_each(find, "plugin_p_n0");
    cr_assert_eq(found, 0);
}
