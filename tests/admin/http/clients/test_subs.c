#include "admin/http/clients/subs.h"

#include "admin/http/clients/sessions.h"

#include <criterion/criterion.h>

static struct sub plain(const char *topic)
{
    return (struct sub){.client_id = bytes_str("c"),
                        .topic = bytes_str(topic),
                        .node = 2,
                        .qos = 1};
}

static bool fits(struct sub_filter filter, const char *topic)
{
    struct sub s = plain(topic);
    return sub_filter_fits(&filter, &s);
}

Test(subs, a_row_survives_its_way)
{
    struct buf rows = {0};
    struct sub in = {.client_id = bytes_str("client"),
                     .topic = bytes_str("$share/g/a/+"),
                     .node = 63,
                     .qos = 2,
                     .retain_handling = 1,
                     .no_local = true,
                     .durable = true};
    struct sub out;
    sub_put(&rows, &in);
    struct reader r = reader_of(buf_bytes(&rows));
    cr_assert(sub_next(&r, &out));
    cr_assert(bytes_equal(out.client_id, in.client_id));
    cr_assert(bytes_equal(out.topic, in.topic));
    cr_assert_eq(out.node, 63);
    cr_assert(out.qos == 2 && out.retain_handling == 1);
    cr_assert(out.no_local && !out.retain_as_published && out.durable);
    cr_assert_not(sub_next(&r, &out));
    buf_close(&rows);
}

Test(subs, filters_choose)
{
    cr_assert(fits((struct sub_filter){0}, "a/b"));
    cr_assert(fits((struct sub_filter){.by_qos = true, .qos = 1}, "a/b"));
    cr_assert_not(fits((struct sub_filter){.by_qos = true}, "a/b"));
    cr_assert_not(
        fits((struct sub_filter){.by_durable = true, .durable = true}, "a/b"));
    cr_assert(
        fits((struct sub_filter){.by_node = true, .nodes = 1U << 2}, "a/b"));
    cr_assert_not(fits((struct sub_filter){.by_node = true}, "a/b"));
    cr_assert(fits((struct sub_filter){.topic = bytes_str("a/+")}, "a/+"));
    cr_assert_not(fits((struct sub_filter){.topic = bytes_str("a/+")}, "a/b"));
}

Test(subs, match_topic_works_both_ways)
{
    struct sub_filter name = {.match_topic = bytes_str("a/b")};
    struct sub_filter pattern = {.match_topic = bytes_str("a/#")};
    cr_assert(fits(name, "a/+"));
    cr_assert(fits(name, "$share/g/a/+"));
    cr_assert(fits(name, "$queue/#"));
    cr_assert_not(fits(name, "b/+"));
    cr_assert(fits(pattern, "a/b"));
    cr_assert_not(fits(pattern, "b/a"));
}

Test(subs, share_groups_are_named)
{
    struct sub_filter g = {.share_group = bytes_str("g")};
    cr_assert(fits(g, "$share/g/t"));
    cr_assert_not(fits(g, "$share/h/t"));
    cr_assert_not(fits(g, "t"));
}

Test(subs, a_window_takes_what_lies_in_it)
{
    struct sub_window w = {.skip = 2, .limit = 3};
    unsigned taken = 0;
    for (int i = 0; i < 5; i++) {
        taken += sub_window_offer(&w);
    }
    cr_assert_eq(taken, 3);
    cr_assert_not(w.hasnext);
    cr_assert_not(sub_window_offer(&w));
    cr_assert(w.hasnext && sub_window_over(&w));
    w.count_all = true;
    cr_assert_not(sub_window_over(&w));
    (void)sub_window_offer(&w);
    cr_assert_eq(w.matched, 7);
}

static bool client_fits(struct client_filter f)
{
    const struct machine_session s = {.id = 1,
                                      .client_id = bytes_str("sensor-7"),
                                      .username = bytes_str("bob"),
                                      .peer = bytes_str("10.0.0.1"),
                                      .node = 3,
                                      .online = true,
                                      .version = 5,
                                      .connected_ms = 1000};
    return client_filter_fits(&f, &s);
}

static bool client_matches(const char *text)
{
    struct query query = {0};
    cr_assert(query_parse(&query, bytes_str(text)));
    bool matches =
        client_fits((struct client_filter){.query = &query, .by_name = true});
    query_close(&query);
    return matches;
}

Test(subs, clients_are_chosen_too)
{
    cr_assert(client_fits((struct client_filter){0}));
    cr_assert(client_fits(
        (struct client_filter){.like_client_id = bytes_str("sor-")}));
    cr_assert_not(
        client_fits((struct client_filter){.like_client_id = bytes_str("x")}));
    cr_assert(client_matches("username=ann&username=bob"));
    cr_assert_not(client_matches("username=bo"));
    cr_assert_not(client_fits((struct client_filter){
        .by_state = true, .state = CLIENT_DISCONNECTED}));
    cr_assert(client_fits(
        (struct client_filter){.by_state = true, .state = CLIENT_CONNECTED}));
    cr_assert_not(
        client_fits((struct client_filter){.by_version = true, .version = 4}));
    cr_assert_not(
        client_fits((struct client_filter){.address = bytes_str("10.0.0.2")}));
    cr_assert(client_fits((struct client_filter){.connected_from_ms = 1000,
                                                 .connected_to_ms = 1000}));
    cr_assert_not(
        client_fits((struct client_filter){.connected_from_ms = 1001}));
}
