#include "admin/http/core/router.h"

#include <criterion/criterion.h>

static void noop(struct request *q)
{
}

static const struct route table[] = {
    {HTTP_GET, "/clients", ROLE_VIEWER, 0, noop},
    {HTTP_POST, "/clients/kickout/bulk", ROLE_ADMINISTRATOR, 0, noop},
    {HTTP_GET, "/clients/{id}", ROLE_VIEWER, 0, noop},
    {HTTP_DELETE, "/clients/{id}", ROLE_ADMINISTRATOR, 0, noop},
    {HTTP_GET, "/clients/{id}/subscriptions", ROLE_VIEWER, 0, noop},
    {HTTP_DELETE, "/messages/{node}/{id}", ROLE_ADMINISTRATOR, 0, noop},
    {HTTP_DELETE, "/messages/{topic}", ROLE_ADMINISTRATOR, 0, noop},
};

struct found {
    const struct route *route;
    struct route_parameters parameters;
    unsigned allowed;
};

static struct found find(enum http_method method, const char *path)
{
    struct found f = {0};
    f.route = route_find(table, sizeof table / sizeof *table, method,
                         bytes_str(path), &f.parameters, &f.allowed);
    return f;
}

static void forget(struct found *f)
{
    buf_close(&f->parameters.text);
}

Test(router, a_path_finds_its_route)
{
    struct found f = find(HTTP_GET, "/clients");
    cr_assert_eq(f.route, &table[0]);
    forget(&f);
    f = find(HTTP_GET, "/clients/");
    cr_assert_eq(f.route, &table[0]);
    forget(&f);
    f = find(HTTP_POST, "/clients/kickout/bulk");
    cr_assert_eq(f.route, &table[1]);
    forget(&f);
}

Test(router, a_parameter_is_one_decoded_segment)
{
    struct found f = find(HTTP_GET, "/clients/a%2Fb%20c");
    cr_assert_eq(f.route, &table[2]);
    cr_assert_eq(f.parameters.count, 1);
    cr_assert(bytes_equal_str(f.parameters.v[0], "a/b c"));
    forget(&f);
    f = find(HTTP_DELETE, "/messages/avocet%40h/12AB");
    cr_assert_eq(f.route, &table[5]);
    cr_assert(bytes_equal_str(f.parameters.v[0], "avocet@h"));
    cr_assert(bytes_equal_str(f.parameters.v[1], "12AB"));
    forget(&f);
}

Test(router, the_number_of_segments_tells_routes_apart)
{
    struct found f = find(HTTP_DELETE, "/messages/a%2Fb");
    cr_assert_eq(f.route, &table[6]);
    cr_assert(bytes_equal_str(f.parameters.v[0], "a/b"));
    forget(&f);
}

/* "/clients/{id}/" is what browsers make of "/clients/{id}/..". */
Test(router, a_change_has_no_slash_too_many)
{
    struct found f = find(HTTP_DELETE, "/clients/c/");
    cr_assert_null(f.route);
    forget(&f);
}

Test(router, an_unknown_path_allows_nothing)
{
    static const char *const paths[] = {"",
                                        "/",
                                        "/client",
                                        "/clientsx",
                                        "clients",
                                        "/clients/a/b",
                                        "/clients//subscriptions",
                                        "/clients/%zz"};
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        struct found f = find(HTTP_GET, paths[i]);
        cr_assert_null(f.route, "%s", paths[i]);
        cr_assert_eq(f.allowed, 0, "%s", paths[i]);
        forget(&f);
    }
}

Test(router, a_wrong_method_is_told_the_right_ones)
{
    struct found f = find(HTTP_PUT, "/clients/x");
    cr_assert_null(f.route);
    cr_assert_eq(f.allowed, HTTP_GET | HTTP_DELETE);
    forget(&f);
}

Test(router, roles_allow_what_they_say)
{
    cr_assert(role_allows(ROLE_NONE, ROLE_NONE));
    cr_assert_not(role_allows(ROLE_NONE, ROLE_VIEWER));
    cr_assert(role_allows(ROLE_VIEWER, ROLE_VIEWER));
    cr_assert_not(role_allows(ROLE_VIEWER, ROLE_PUBLISHER));
    cr_assert_not(role_allows(ROLE_VIEWER, ROLE_ADMINISTRATOR));
    cr_assert(role_allows(ROLE_PUBLISHER, ROLE_PUBLISHER));
    cr_assert_not(role_allows(ROLE_PUBLISHER, ROLE_VIEWER));
    cr_assert(role_allows(ROLE_ADMINISTRATOR, ROLE_VIEWER));
    cr_assert(role_allows(ROLE_ADMINISTRATOR, ROLE_PUBLISHER));
    cr_assert_not(role_allows(ROLE_ADMINISTRATOR, ROLE_PEER));
}

Test(router, no_account_can_be_a_peer)
{
    cr_assert_eq(role_parse(bytes_str("viewer")), ROLE_VIEWER);
    cr_assert_eq(role_parse(bytes_str("peer")), ROLE_NONE);
    cr_assert_eq(role_parse(bytes_str("")), ROLE_NONE);
}
