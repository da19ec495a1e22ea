/* The plugin user-database, through the host. */
#include "plugins/api/shipped.h"
#include "plugins/database/database.h"

#include "base/hash.h"
#include "plugins/kit/rights.h"
#include "plugins/passwd/record.h"
#include "tests/plugins/host/host_fixture.h"

#define FAST                                                                   \
    "$6$AQIDBAUGBwgJCgsM$VAE4iiG4X8R0u8r7L6jZAUj8HcNCmOJkImcb96pY+1NnTcLQa"    \
    "lDWS+60RpHU0swm8QXqKGBl65uEAilSL4tDvQ==" /* password */

static void setup(void)
{
    hash_init();
    const struct plugin_line line = {"user-database", NULL, NULL};
    cr_assert_eq(host_with(&line, 1), 0, "%s", error);
}

static void teardown(void)
{
    host_end();
    bufs_close();
}

TestSuite(database, .init = setup, .fini = teardown, .timeout = 60);

static void add_user(const char *name, const char *hash, bool superuser)
{
    struct buf value = {0};
    database_user_add(&value, &(struct database_user){.superuser = superuser,
                                                      .hash = bytes_str(hash)});
    cr_assert_eq(
        database_note(DATABASE_USERS, bytes_str(name), buf_bytes(&value)),
        superuser);
    buf_close(&value);
}

/* One rule about a filter. */
static void set_rule(enum database_kind kind, const char *name, uint8_t flags,
                     const char *filter)
{
    struct buf value = {0};
    struct right r = {
        .flags = flags, .conditions = RIGHT_ANY, .filter = bytes_str(filter)};
    rights_begin(&value);
    cr_assert(rights_add(&value, &r, NULL));
    cr_assert(database_note(kind, bytes_str(name), buf_bytes(&value)));
    buf_close(&value);
}

static void remove_rules(enum database_kind kind, const char *name)
{
    cr_assert(database_note(kind, bytes_str(name), (struct bytes){0}));
}

static int login_waits(const char *username, const char *password)
{
    unsigned before = atomic_load(&late.count);
    int answer = login(username, password, 1);
    if (answer != AVOCET_LATER) {
        return answer;
    }
    await_late(before + 1);
    return late.v[before].answer;
}

Test(database, settings_have_names_of_their_own)
{
    struct bytes name;
    struct buf setting = {0};
    for (enum database_kind k = 0; k < DATABASE_KINDS; k++) {
        buf_clear(&setting);
        database_setting(&setting, k, bytes_str("a/b"));
        cr_assert_eq(database_kind_of(buf_bytes(&setting), &name), k);
        cr_assert(bytes_equal_str(name, "a/b"));
        cr_assert(memcmp(setting.data, DATABASE_SETTING,
                         strlen(DATABASE_SETTING)) == 0);
    }
    cr_assert_eq(database_kind_of(bytes_str("user/ann"), &name),
                 DATABASE_KINDS);
    cr_assert_eq(database_kind_of(bytes_str("mqtt_"), &name), DATABASE_KINDS);
    buf_close(&setting);
}

Test(database, users_come_in_with_their_password)
{
    struct buf slow = {0};
    cr_assert_eq(record_add_argon2id(&slow, bytes_str("secret")), 0);
    buf_add_u8(&slow, 0);
    cr_assert_eq(login("ann", "password", 1), AVOCET_IGNORE); /* nobody yet */
    add_user("ann", FAST, false);
    add_user("slow", (const char *)slow.data, false);
    add_user("broken", "$6$nothing", false);
    cr_assert_eq(login("ann", "password", 1), AVOCET_ALLOW);
    cr_assert_eq(login("ann", "Password", 1), AVOCET_DENY);
    cr_assert_eq(login("ann", NULL, 1), AVOCET_DENY);
    cr_assert_eq(login("broken", "", 1), AVOCET_DENY);
    cr_assert_eq(login(NULL, NULL, 1), AVOCET_IGNORE);
    cr_assert_eq(login_waits("slow", "secret"), AVOCET_ALLOW);
    cr_assert_eq(login_waits("slow", "password"), AVOCET_DENY);
    /* The next plugin's, after as much work. */
    cr_assert_eq(login("bob", "nobody", 1), AVOCET_LATER);
    cr_assert_eq(login_waits("bob", "nobody"), AVOCET_IGNORE);
    (void)database_note(DATABASE_USERS, bytes_str("ann"), (struct bytes){0});
    cr_assert_eq(login_waits("ann", "password"), AVOCET_IGNORE);
    buf_close(&slow);
}

/* The fixture's client has the id "client". */
Test(database, a_clients_rules_come_before_its_users_and_everybodys)
{
    const uint8_t all = RIGHT_PUBLISH | RIGHT_SUBSCRIBE;
    cr_assert_eq(right("ann", AVOCET_PUBLISH, "a/1", 0), AVOCET_IGNORE);
    set_rule(DATABASE_RULES_OF_ALL, "", all | RIGHT_ALLOW, "a/#");
    cr_assert_eq(right("ann", AVOCET_PUBLISH, "a/1", 0), AVOCET_ALLOW);
    cr_assert_eq(right("ann", AVOCET_SUBSCRIBE, "#", 0), AVOCET_IGNORE);
    set_rule(DATABASE_RULES_OF_USERS, "ann", all, "a/+");
    cr_assert_eq(right("ann", AVOCET_DELIVER, "a/1", 0), AVOCET_DENY);
    cr_assert_eq(right("bob", AVOCET_DELIVER, "a/1", 0), AVOCET_ALLOW);
    set_rule(DATABASE_RULES_OF_CLIENTS, "client", RIGHT_PUBLISH | RIGHT_ALLOW,
             "a/1");
    cr_assert_eq(right("ann", AVOCET_PUBLISH, "a/1", 0), AVOCET_ALLOW);
    cr_assert_eq(right("ann", AVOCET_PUBLISH, "a/2", 0), AVOCET_DENY);
    remove_rules(DATABASE_RULES_OF_USERS, "ann");
    cr_assert_eq(right("ann", AVOCET_PUBLISH, "a/2", 0), AVOCET_ALLOW);
}

static int publish_with(const char *username, const struct buf *grant, bool due)
{
    struct avocet_client c = client_named(username);
    c.grant = (struct avocet_text){(const char *)grant->data, grant->len};
    const struct avocet_act act = {.struct_size = sizeof act,
                                   .action = AVOCET_PUBLISH,
                                   .topic = text_of("a"),
                                   .due = due};
    return host_authorise(host, 0, &c, &act, NULL);
}

Test(database, a_superuser_who_logged_in_here_may_do_everything)
{
    const struct buf none = {0};
    struct buf grant = {0};
    struct avocet_client c = client_named("root");
    const struct avocet_credentials credentials = {
        .struct_size = sizeof credentials,
        .flags = AVOCET_HAS_USERNAME | AVOCET_HAS_PASSWORD,
        .password = text_of("password")};
    set_rule(DATABASE_RULES_OF_ALL, "", RIGHT_PUBLISH | RIGHT_SUBSCRIBE, "#");
    add_user("root", FAST, false);
    cr_assert_eq(host_authenticate(host, 0, &c, &credentials,
                                   &(struct host_question){.conn = 1},
                                   &(struct host_login){.grant = &grant}),
                 AVOCET_ALLOW);
    cr_assert_eq(publish_with("root", &grant, false), AVOCET_DENY);
    cr_assert_eq(publish_with("root", &none, true), AVOCET_DENY);
    add_user("root", FAST, true);
    cr_assert_eq(publish_with("root", &grant, false), AVOCET_ALLOW);
    cr_assert_eq(publish_with("root", &none, false), AVOCET_DENY);
    cr_assert_eq(publish_with("root", &none, true), AVOCET_DENY);
    cr_assert_eq(publish_with("root", &grant, true), AVOCET_ALLOW);
    cr_assert(bytes_equal(buf_bytes(&grant), database_login_grant()));
    cr_assert_eq(publish_with("", &grant, false), AVOCET_DENY);
    buf_close(&grant);
}

Test(database, placeholders_are_the_clients_own_names)
{
    const uint8_t may = RIGHT_PUBLISH | RIGHT_ALLOW;
    static const char *const filters[] = {"d/${clientid}/${username}/#",
                                          "d/%c/%u/#"};
    for (size_t i = 0; i < 2; i++) {
        set_rule(DATABASE_RULES_OF_ALL, "", may, filters[i]);
        cr_assert_eq(right("ann", AVOCET_PUBLISH, "d/client/ann/1", 0),
                     AVOCET_ALLOW);
        cr_assert_eq(right("bob", AVOCET_PUBLISH, "d/client/ann/1", 0),
                     AVOCET_IGNORE);
        cr_assert_eq(right("+", AVOCET_PUBLISH, "d/client/ann/1", 0),
                     AVOCET_IGNORE);
        cr_assert_eq(right("", AVOCET_PUBLISH, "d/client//1", 0),
                     AVOCET_IGNORE);
    }
    set_rule(DATABASE_RULES_OF_ALL, "", may, "100%u/%use");
    cr_assert_eq(right("ann", AVOCET_PUBLISH, "100%u/%use", 0), AVOCET_ALLOW);
    /* Whom a rule that denies cannot name safely it denies everything. */
    set_rule(DATABASE_RULES_OF_ALL, "", RIGHT_PUBLISH, "d/${username}");
    cr_assert_eq(right("a/b", AVOCET_PUBLISH, "x", 0), AVOCET_DENY);
    cr_assert_eq(right("", AVOCET_PUBLISH, "x", 0), AVOCET_IGNORE);
}

Test(database, rules_can_be_left_to_others)
{
    host_end();
    const struct plugin_line off = {"user-database", "rules", "false"};
    cr_assert_eq(host_with(&off, 1), 0, "%s", error);
    cr_assert_not(host_asks(host, 0, HOST_AUTHORISE));
    cr_assert(host_asks(host, 0, HOST_AUTHENTICATE));
    host_end();
    const struct plugin_line wrong = {"user-database", "file", "x"};
    cr_assert_neq(host_with(&wrong, 1), 0);
    cr_assert_not_null(strstr(error, "the only option is rules"), "%s", error);
}
