#include "admin/http/operations/listener_spec.h"

#include "base/mem.h"

#include <criterion/criterion.h>
#include <string.h>

static struct config config;

static void setup(void)
{
    config_init(&config);
    config.listener_count = 2;
    memcpy(config.listeners[0].address, "/run/x", sizeof "/run/x");
    config.listeners[1].connections_max = 9;
}

static void teardown(void)
{
    config_close(&config);
}

TestSuite(listener_spec, .init = setup, .fini = teardown, .timeout = 60);

static const char *take(struct listener_spec *out, const char *type,
                        json_t *bind)
{
    json_t *body =
        json_pack("{s:s,s:s,s:o}", "type", type, "name", "x", "bind", bind);
    const char *wrong = listener_spec_take(out, &config, body);
    json_decref(body);
    return wrong;
}

Test(listener_spec, an_address_has_several_forms)
{
    static const struct {
        const char *bind, *address;
        unsigned port;
    } forms[] = {{"1884", "", 1884},
                 {":1884", "", 1884},
                 {"192.0.2.1:1", "192.0.2.1", 1},
                 {"[::1]:65535", "::1", 65535},
                 {"[::]:5", "::", 5}};
    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        struct listener_spec s;
        cr_assert_null(take(&s, "tcp", json_string(forms[i].bind)), "%s",
                       forms[i].bind);
        cr_assert_str_eq(s.address, forms[i].address);
        cr_assert_eq(s.port, forms[i].port);
    }
    static const char *const wrong[] = {
        "",        ":",        "0",          "65536",
        "-1",      "host:1",   "1.2.3:4",    "[::1:5",
        "1.2.3.4", "1.2.3.4:", "1.2.3.4:5x", ":::::::::::::::::::::::::::::1"};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        struct listener_spec s;
        cr_assert_not_null(take(&s, "tcp", json_string(wrong[i])), "%s",
                           wrong[i]);
    }
}

/* With this max_connections; -1: it is refused. */
static int64_t most(json_t *max)
{
    struct listener_spec s;
    json_t *body = json_pack("{s:s,s:s,s:i,s:o}", "type", "tcp", "name", "x",
                             "bind", 1884, "max_connections", max);
    const char *wrong = listener_spec_take(&s, &config, body);
    json_decref(body);
    return wrong == NULL ? (int64_t)s.connections_max : -1;
}

Test(listener_spec, the_rest_is_as_with_one_of_the_file)
{
    struct listener_spec s;
    cr_assert_null(take(&s, "ws", json_integer(1884)));
    cr_assert_str_eq(s.name, "ws:x");
    cr_assert_eq(s.protocol, LISTENER_WEBSOCKETS);
    cr_assert_eq(s.like, 1, "the other one has no port");
    cr_assert_eq(s.connections_max, 9);
    cr_assert_not_null(take(&s, "ssl", json_integer(1884)), "none has TLS");
    cr_assert_eq(most(json_integer(7)), 7);
    cr_assert_eq(most(json_integer(UINT32_MAX)), UINT32_MAX);
    cr_assert_eq(most(json_string("infinity")), 0);
    cr_assert_eq(most(json_integer(0)), -1);
    cr_assert_eq(most(json_integer(1LL << 32)), -1, "not infinity");
    cr_assert_eq(most(json_string("7")), 7);
    cr_assert_eq(most(json_string("seven")), -1);
    config.listeners[1].tls.enabled = true;
    cr_assert_null(take(&s, "ssl", json_integer(1884)));
    cr_assert_not_null(take(&s, "tcp", json_integer(1884)));
    cr_assert_not_null(take(&s, "udp", json_integer(1884)));
}

/* Who only this machine lets in without a name stays outside. */
Test(listener_spec, a_local_listener_is_no_model_for_the_network)
{
    struct listener_spec s;
    struct listener_options *like = &config.listeners[1];
    memcpy(like->address, "127.0.0.1", sizeof "127.0.0.1");
    like->policy.anonymous = true;
    cr_assert_not_null(take(&s, "tcp", json_string("1884")));
    cr_assert_not_null(take(&s, "tcp", json_string("192.0.2.1:1884")));
    cr_assert_null(take(&s, "tcp", json_string("127.0.0.1:1884")));
    like->policy.anonymous = false;
    cr_assert_null(take(&s, "tcp", json_string("1884")));
}
