/* What a plugin gives with a login, and what it is not asked about. */
#include "broker/auth/access.h"

#include "broker/session/session.h"
#include "tests/plugins/scripted.h"
#include "tests/plugins/text_file.h"

#include <dlfcn.h>

static struct config config;
static struct access *rights;
static struct scripted *scripted;
static struct session_question question = {.conn = 7, .ticket = 1};

static struct plugin_spec specs[2] = {
    {.plugin = (char *)(uintptr_t)SCRIPTED_PLUGIN}};

static void setup(void)
{
    void *library = dlopen(SCRIPTED_PLUGIN, RTLD_NOW | RTLD_LOCAL);
    cr_assert_not_null(library, "%s", dlerror());
    scripted = dlsym(library, "scripted");
    config_init(&config);
    config.listener_count = 1;
    config.listeners[0] = (struct listener_options){.name = "tcp:default"};
    config.realm_count = 1;
    config.realms[0] =
        (struct plugin_realm){.plugins = specs, .plugin_count = 1};
}

static void open_rights(void)
{
    char error[256];
    cr_assert_eq(access_open(&rights, &config, error), 0, "%s", error);
}

static void teardown(void)
{
    access_unref(rights);
    config.realms[0] = (struct plugin_realm){0}; /* it is static */
    config_close(&config);
    text_files_remove();
}

TestSuite(grants, .init = setup, .fini = teardown, .timeout = 60);

static struct session_identity identity(void)
{
    return (struct session_identity){.client_id = bytes_str("c"),
                                     .username = bytes_str("u"),
                                     .peer = bytes_str("127.0.0.1")};
}

static int give(struct scripted_state *s, const struct avocet_client *client,
                const struct avocet_credentials *credentials, uint64_t number)
{
    struct avocet_result r = {.struct_size = sizeof r,
                              .grant = {.data = "reader", .size = 6},
                              .valid_s = 7};
    s->host->answer(s->host, number, AVOCET_ALLOW, &r);
    return AVOCET_LATER;
}

static int by_grant(struct scripted_state *s,
                    const struct avocet_client *client,
                    const struct avocet_act *act, uint64_t number)
{
    return client->grant.size == 6 &&
                   memcmp(client->grant.data, "reader", 6) == 0
               ? AVOCET_ALLOW
               : AVOCET_DENY;
}

static enum session_decision may_with(struct bytes grant,
                                      enum session_action what, bool due)
{
    struct session_identity who = identity();
    who.grant = grant;
    struct session_request r = {
        .action = what, .topic = bytes_str("a"), .due = due};
    const struct session_access t = access_table(rights);
    return t.allow(t.ctx, &who, &r, due ? NULL : &question);
}

Test(grants, a_grant_comes_back_to_who_gave_it)
{
    scripted->authenticate = give;
    scripted->authorise = by_grant;
    open_rights();
    struct session_identity who = identity();
    struct session_grant grant = {0};
    struct session_credentials c = {.has_username = true, .grant = &grant};
    const struct session_access t = access_table(rights);
    cr_assert_eq(t.authenticate(t.ctx, &who, &c, &question), 0);
    cr_assert_eq(grant.valid_s, 7);
    access_unref(rights);
    open_rights(); /* as a reload does */
    cr_assert_eq(
        may_with(buf_bytes(&grant.text), SESSION_ACTION_PUBLISH, false),
        SESSION_ALLOW);
    cr_assert_eq(may_with(bytes_str("reader"), SESSION_ACTION_PUBLISH, false),
                 SESSION_DENY, "nobody said whose it is");
    cr_assert_eq(may_with((struct bytes){0}, SESSION_ACTION_PUBLISH, false),
                 SESSION_DENY);
    buf_close(&grant.text);
}

Test(grants, a_plugin_may_judge_only_what_comes_in)
{
    scripted->authorise = by_grant; /* denies */
    scripted->plugin.flags =
        AVOCET_PLUGIN_NOT_DELIVERIES | AVOCET_PLUGIN_NOT_DUE;
    open_rights();
    const struct session_access t = access_table(rights);
    cr_assert(t.decides(t.ctx, 0, SESSION_ACTION_PUBLISH));
    cr_assert(t.decides(t.ctx, 0, SESSION_ACTION_SUBSCRIBE));
    cr_assert_not(t.decides(t.ctx, 0, SESSION_ACTION_DELIVER));
    cr_assert_eq(may_with((struct bytes){0}, SESSION_ACTION_PUBLISH, false),
                 SESSION_DENY);
    cr_assert_eq(may_with((struct bytes){0}, SESSION_ACTION_PUBLISH, true),
                 SESSION_ALLOW);
    cr_assert_eq(may_with((struct bytes){0}, SESSION_ACTION_DELIVER, false),
                 SESSION_ALLOW);
}

/* With one that judges only what comes in, and `other` behind it. */
static void open_rights_beside(const struct plugin_spec *other)
{
    scripted->plugin.flags =
        AVOCET_PLUGIN_NOT_DELIVERIES | AVOCET_PLUGIN_NOT_DUE;
    specs[1] = *other;
    config.realms[0].plugin_count = 2;
    open_rights();
}

Test(grants, what_was_let_in_goes_out_where_nobody_has_an_answer)
{
    open_rights_beside(&(struct plugin_spec){
        .plugin = (char *)(uintptr_t) "user-database"}); /* without a rule */
    const struct bytes none = {0};
    cr_assert_eq(may_with(none, SESSION_ACTION_PUBLISH, false), SESSION_DENY);
    cr_assert_eq(may_with(none, SESSION_ACTION_SUBSCRIBE, false), SESSION_DENY);
    cr_assert_eq(may_with(none, SESSION_ACTION_DELIVER, false), SESSION_ALLOW);
    cr_assert_eq(may_with(none, SESSION_ACTION_PUBLISH, true), SESSION_ALLOW);
}

Test(grants, what_was_let_in_may_be_denied_when_it_goes_out)
{
    struct plugin_option file = {
        .name = (char *)(uintptr_t) "file",
        .value = (char *)(uintptr_t)text_file("pattern read b\n")};
    open_rights_beside(
        &(struct plugin_spec){.plugin = (char *)(uintptr_t) "acl-file",
                              .options = &file,
                              .option_count = 1});
    const struct bytes none = {0};
    cr_assert_eq(may_with(none, SESSION_ACTION_SUBSCRIBE, false),
                 SESSION_ALLOW);
    cr_assert_eq(may_with(none, SESSION_ACTION_DELIVER, false), SESSION_DENY);
    cr_assert_eq(may_with(none, SESSION_ACTION_PUBLISH, true), SESSION_DENY);
}

/* ---- hooks */
static int keep_secrets(void *state, const struct avocet_client *client,
                        const struct avocet_message *message)
{
    return message->payload.size == 6 ? AVOCET_DENY : AVOCET_IGNORE;
}

Test(grants, a_plugin_may_keep_a_message_from_a_client)
{
    scripted->plugin.deliver = keep_secrets;
    open_rights();
    struct session_identity who = identity();
    const struct session_access t = access_table(rights);
    struct session_message m = {.topic = bytes_str("a"),
                                .payload = bytes_str("secret")};
    cr_assert_eq(t.hooks(t.ctx, 0), 1u << SESSION_HOOK_DELIVER);
    cr_assert_not(t.deliver(t.ctx, &who, &m));
    m.payload = bytes_str("open");
    cr_assert(t.deliver(t.ctx, &who, &m));
}
