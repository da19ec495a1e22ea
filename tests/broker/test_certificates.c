#include "broker/certificates.h"

#include "base/clock.h"
#include "broker/expiry.h"
#include "tests/base/tls/tls_fixture.h"
#include "tests/broker/config/config_fixture.h"

TestSuite(certificates, .init = config_setup, .fini = config_teardown,
          .timeout = 60);

struct seen {
    size_t count;
    char names[256];
    int64_t days[4];
};

static void see(void *ctx, const struct expiry *e)
{
    struct seen *s = ctx;
    int64_t left_s = e->end_s - (int64_t)(clock_wall_ms() / 1000);
    cr_assert_lt(s->count, 4);
    s->days[s->count++] = (left_s + EXPIRY_DAY_S / 2) / EXPIRY_DAY_S;
    strncat(s->names, strrchr(e->name, '/'), sizeof s->names / 4 - 1);
}

/* Each file once, whoever names it; keys and what holds none are left out. */
Test(certificates, all_files_are_read_once)
{
    tls_fixture_make(1);
    char *text = mem_printf("allow_anonymous true\n"
                            "listener 1\ncertfile %s/node1.crt\n"
                            "keyfile %s/node1.key\ncafile %s/ca.crt\n"
                            "admin_certfile %s/node1.crt\n"
                            "admin_keyfile %s/node1.key\n",
                            tls_dir, tls_dir, tls_dir, tls_dir, tls_dir);
    expect_fine(text);
    certificates_read(&config);
    struct seen seen = {0};
    expiry_each(see, &seen);
    cr_assert_eq(seen.count, 2);
    cr_assert_str_eq(seen.names, "/node1.crt/ca.crt");
    cr_assert_eq(seen.days[0], 825);
    cr_assert_eq(seen.days[1], 3650);
    mem_free(text);
    tls_fixture_remove();
    config_close(&config);
    config_init(&config);
    certificates_read(&config);
    seen = (struct seen){0};
    expiry_each(see, &seen);
    cr_assert_eq(seen.count, 0);
}
