#include "admin/http/auth/auth.h"

#include "base/hash.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct auth *auth;

static void set_up(void)
{
    hash_init();
    auth = auth_create();
}

static void tear_down(void)
{
    auth_destroy(auth);
}

TestSuite(auth, .init = set_up, .fini = tear_down);

/* ---- wrong passwords */
/* Each call sends new secrets. */
static void wrong(const char *address, const char *user, unsigned times,
                  uint64_t now_ms)
{
    static unsigned secret;
    for (unsigned i = 0; i < times; i++, secret++) {
        auth_note_wrong(auth, bytes_str(address), bytes_str(user),
                        bytes_of(&secret, sizeof secret), now_ms);
    }
}

static void repeat_outdated(const char *address, const char *user,
                            unsigned times)
{
    for (unsigned i = 0; i < times; i++) {
        auth_note_wrong(auth, bytes_str(address), bytes_str(user),
                        bytes_str("outdated"), 1000);
    }
}

static uint64_t wait_of_outdated(const char *address, const char *user)
{
    return auth_wait_ms(auth, bytes_str(address), bytes_str(user),
                        bytes_str("outdated"), 1000);
}

static uint64_t wait_of(const char *address, const char *user, uint64_t now_ms)
{
    return auth_wait_ms(auth, bytes_str(address), bytes_str(user),
                        bytes_str("untried"), now_ms);
}

Test(auth, each_wrong_one_from_the_fifth_on_doubles_the_wait)
{
    wrong("a", "u", AUTH_GUESSES - 1, 1000);
    cr_assert_eq(wait_of("a", "u", 1000), 0);
    wrong("a", "u", 1, 1000);
    cr_assert_eq(wait_of("a", "u", 1000), AUTH_WAIT_MS);
    cr_assert_eq(wait_of("a", "u", 1000 + AUTH_WAIT_MS), 0);
    wrong("a", "u", 1, 1000 + AUTH_WAIT_MS);
    cr_assert_eq(wait_of("a", "u", 1000 + AUTH_WAIT_MS), 2 * AUTH_WAIT_MS);
    wrong("a", "u", 10, 100000);
    cr_assert_eq(wait_of("a", "u", 100000), AUTH_WAIT_MAX_MS);
    cr_assert_eq(wait_of("a", "u", 100000 + AUTH_WAIT_MAX_MS), 0);
    wrong("a", "u", 1, 100000 + AUTH_WAIT_MAX_MS);
    cr_assert_eq(wait_of("a", "u", 100000 + AUTH_WAIT_MAX_MS), 0,
                 "the old ones are forgotten");
}

Test(auth, others_do_not_wait_for_it)
{
    wrong("a", "u", AUTH_GUESSES, 1000);
    cr_assert_eq(wait_of("b", "u", 1000), 0);
    cr_assert_eq(wait_of("a", "v", 1000), 0);
}

Test(auth, guesses_from_everywhere_keep_a_user_out_for_a_minute_at_most)
{
    char address[16];
    for (unsigned i = 0; i < 200; i++) {
        snprintf(address, sizeof address, "a%u", i);
        wrong(address, "u", 1, 1000);
    }
    cr_assert_eq(wait_of("other", "u", 1000), 60000);
    cr_assert_eq(wait_of("other", "v", 1000), 0);
}

Test(auth, guesses_from_elsewhere_keep_nobody_out_where_he_was_right)
{
    char address[16];
    auth_note_right(auth, bytes_str("home"), bytes_str("u"));
    for (unsigned i = 0; i < 200; i++) {
        snprintf(address, sizeof address, "a%u", i);
        wrong(address, "u", 1, 1000);
    }
    cr_assert_eq(wait_of("home", "u", 1000), 0);
    cr_assert_eq(wait_of("other", "u", 1000), 60000);
    wrong("home", "u", AUTH_GUESSES, 1000);
    cr_assert_eq(wait_of("home", "u", 1000), AUTH_WAIT_MS);
}

Test(auth, guesses_at_many_users_keep_an_address_out)
{
    char user[16];
    for (unsigned i = 0; i < 50; i++) {
        snprintf(user, sizeof user, "u%u", i);
        wrong("a", user, 1, 1000);
    }
    cr_assert_eq(wait_of("a", "other", 1000), AUTH_WAIT_MS);
    cr_assert_eq(wait_of("b", "other", 1000), 0);
}

Test(auth, repeats_of_an_outdated_secret_delay_only_that_secret)
{
    char key[16];
    for (unsigned i = 0; i < 10; i++) {
        snprintf(key, sizeof key, "key%u", i);
        repeat_outdated("proxy", key, 100);
    }
    cr_assert_eq(wait_of_outdated("proxy", "key0"), AUTH_WAIT_MAX_MS);
    cr_assert_eq(wait_of_outdated("other", "key0"), 0);
    cr_assert_eq(wait_of("proxy", "key0", 1000), 0);
    cr_assert_eq(wait_of("proxy", "admin", 1000), 0);
}

Test(auth, a_blocked_guesser_cannot_recognize_an_outdated_secret)
{
    repeat_outdated("a", "u", 100);
    wrong("a", "u", AUTH_GUESSES - 1, 1000);
    cr_assert_eq(wait_of("a", "u", 1000), AUTH_WAIT_MS);
    cr_assert_eq(wait_of_outdated("a", "u"), AUTH_WAIT_MS);
}

Test(auth, an_ipv6_network_guesses_as_one)
{
    char address[32];
    for (unsigned i = 0; i < AUTH_GUESSES; i++) {
        snprintf(address, sizeof address, "2001:db8:0:1::%x", i);
        wrong(address, "u", 1, 1000);
    }
    cr_assert_eq(wait_of("2001:db8:0:1:2::", "u", 1000), AUTH_WAIT_MS);
    cr_assert_eq(wait_of("2001:db8:0:2::", "u", 1000), 0);
    wrong("::ffff:192.0.2.1", "u", AUTH_GUESSES, 1000);
    cr_assert_eq(wait_of("::ffff:192.0.2.1", "u", 1000), AUTH_WAIT_MS);
    cr_assert_eq(wait_of("::ffff:192.0.2.2", "u", 1000), 0, "it is IPv4");
}

Test(auth, the_right_one_forgives)
{
    wrong("a", "u", AUTH_GUESSES - 1, 1000);
    auth_note_right(auth, bytes_str("a"), bytes_str("u"));
    wrong("a", "u", AUTH_GUESSES - 1, 1001);
    cr_assert_eq(wait_of("a", "u", 1001), 0);
}

/* ---- right passwords */
Test(auth, a_password_is_known_with_its_record_only)
{
    struct bytes record = bytes_str("$argon2id$1");
    struct bytes other = bytes_str("$argon2id$2");
    struct bytes password = bytes_str("right");
    cr_assert_not(auth_is_known(auth, record, password));
    auth_know(auth, record, password);
    cr_assert(auth_is_known(auth, record, password));
    cr_assert_not(auth_is_known(auth, other, password), "it was changed");
    cr_assert_not(auth_is_known(auth, record, bytes_str("Right")));
}

/* ---- tokens */
struct text {
    char token[AUTH_TOKEN_SIZE], id[AUTH_ID_SIZE];
};

static struct text make_token(const char *user, uint64_t now_ms)
{
    struct text t;
    struct auth_login login = {.changed_ms = 7};
    snprintf(login.user, sizeof login.user, "%s", user);
    auth_token_create(auth, 63, &login, now_ms, t.token);
    auth_token_id(bytes_str(t.token), t.id);
    return t;
}

static const struct auth_login *use(const struct text *t, uint64_t now_ms)
{
    return auth_token_use(auth, bytes_str(t->id), now_ms);
}

Test(auth, a_token_lives_an_hour_from_its_last_use)
{
    struct text t = make_token("u", 1000);
    cr_assert_eq(strlen(t.token), AUTH_TOKEN_SIZE - 1);
    cr_assert_str_eq(use(&t, 1000 + AUTH_TOKEN_MS - 1)->user, "u");
    cr_assert_eq(use(&t, 1000 + 2 * AUTH_TOKEN_MS - 2)->changed_ms, 7);
    cr_assert_null(use(&t, 1000 + 3 * AUTH_TOKEN_MS - 2));
}

Test(auth, a_token_says_which_node_made_it)
{
    struct text t = make_token("u", 1);
    cr_assert_eq(auth_token_node(bytes_str(t.token)), 63);
    cr_assert_eq(auth_token_node(bytes_of(t.token, 10)), 0);
    cr_assert_eq(auth_token_node((struct bytes){0}), 0);
}

Test(auth, an_unknown_or_ended_token_is_nobody)
{
    struct text t = make_token("u", 1);
    cr_assert_null(auth_token_use(auth, (struct bytes){0}, 2));
    cr_assert_null(auth_token_use(auth, bytes_of(t.id, 63), 2));
    cr_assert_null(auth_token_use(auth, bytes_str(t.token), 2));
    auth_token_end(auth, bytes_str(t.id));
    cr_assert_null(use(&t, 2));
}

Test(auth, the_token_used_least_recently_makes_room)
{
    struct text first = make_token("first", 1);
    struct text second = make_token("second", 2);
    for (unsigned i = 2; i < AUTH_TOKENS_MAX; i++) {
        char other[16];
        snprintf(other, sizeof other, "u%u", i);
        (void)make_token(other, 3);
    }
    cr_assert_not_null(use(&first, 4));
    (void)make_token("other", 5);
    cr_assert_not_null(use(&first, 6));
    cr_assert_null(use(&second, 6));
}

Test(auth, nobody_logs_others_out)
{
    struct text first = make_token("admin", 1000);
    struct text own = make_token("viewer", 1001);
    for (unsigned i = 0; i < 2 * AUTH_TOKENS_MAX; i++) {
        (void)make_token("viewer", 1002 + i);
    }
    cr_assert_not_null(use(&first, 2000));
    cr_assert_null(use(&own, 2000));
}
