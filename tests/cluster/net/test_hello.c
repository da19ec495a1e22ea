#include "cluster/net/hello.h"

#include "base/error.h"
#include "cluster/cluster.h"
#include "cluster/net/wire.h"

#include <criterion/criterion.h>
#include <string.h>

#define EVERYBODY UINT64_MAX

TestSuite(hello);

static struct hello_self node(uint64_t id, const char *secret)
{
    struct hello_self self = {.id = id, .name_hash = 77};
    strcpy(self.secrets.primary, secret != NULL ? secret : "");
    return self;
}

static struct hello_intro intro_to(uint64_t from, uint64_t to)
{
    return (struct hello_intro){.from = from,
                                .to = to,
                                .incarnation = 5,
                                .purpose = HELLO_MESH,
                                .worker = 3};
}

/* Both ends and what is on its way between them. */
struct talk {
    struct cluster_hello *dialer;
    struct hello_guest *guest;
    struct buf to_guest, to_dialer;
    struct hello_intro seen;
    int dialer_rc, guest_rc;
};

static void talk_begin(struct talk *t, const struct hello_self *from,
                       const struct hello_self *to, struct hello_intro intro)
{
    *t = (struct talk){0};
    t->dialer = hello_dial(from, &intro);
    t->guest = hello_guest_create(to, 9, EVERYBODY);
    t->dialer_rc = cluster_hello_step(t->dialer, &t->to_dialer, &t->to_guest);
}

/* Carries bytes back and forth until both are done or nothing moves. */
static void talk_run(struct talk *t)
{
    while (t->to_guest.len + t->to_dialer.len > 0) {
        if (t->guest_rc == 0) {
            t->guest_rc = hello_guest_step(t->guest, &t->to_guest,
                                           &t->to_dialer, &t->seen);
        } else {
            buf_clear(&t->to_guest);
        }
        if (t->dialer_rc == 0) {
            t->dialer_rc =
                cluster_hello_step(t->dialer, &t->to_dialer, &t->to_guest);
        } else {
            buf_clear(&t->to_dialer);
        }
    }
}

static void talk_end(struct talk *t)
{
    cluster_hello_end(t->dialer);
    hello_guest_destroy(t->guest);
    buf_close(&t->to_guest);
    buf_close(&t->to_dialer);
}

static enum hello_refusal refusal_of(const struct hello_self *from,
                                     const struct hello_self *to,
                                     struct hello_intro intro)
{
    struct talk t;
    talk_begin(&t, from, to, intro);
    talk_run(&t);
    cr_assert_eq(t.dialer_rc, ERR_DENIED);
    cr_assert_eq(t.guest_rc, ERR_DENIED);
    enum hello_refusal r = hello_dial_refusal(t.dialer);
    cr_assert_eq(r, hello_guest_refusal(t.guest));
    talk_end(&t);
    return r;
}

Test(hello, nodes_without_a_secret_accept_each_other)
{
    struct hello_self a = node(1, NULL);
    struct hello_self b = node(2, NULL);
    struct talk t;
    talk_begin(&t, &a, &b, intro_to(1, 2));
    talk_run(&t);
    cr_assert_eq(t.dialer_rc, 1);
    cr_assert_eq(t.guest_rc, 1);
    cr_assert_eq(t.seen.from, 1);
    cr_assert_eq(t.seen.incarnation, 5);
    cr_assert_eq(t.seen.purpose, HELLO_MESH);
    cr_assert_eq(t.seen.worker, 3);
    talk_end(&t);
}

Test(hello, nodes_with_the_same_secret_accept_each_other)
{
    struct hello_self a = node(1, "open sesame");
    struct hello_self b = node(2, "open sesame");
    struct talk t;
    talk_begin(&t, &a, &b, intro_to(1, 2));
    talk_run(&t);
    cr_assert_eq(t.dialer_rc, 1);
    cr_assert_eq(t.guest_rc, 1);
    talk_end(&t);
}

Test(hello, another_secret_is_refused)
{
    struct hello_self a = node(1, "open sesame");
    struct hello_self b = node(2, "close sesame");
    cr_assert_eq(refusal_of(&a, &b, intro_to(1, 2)), HELLO_BAD_PROOF);
}

static bool connects(const struct hello_self *from, const struct hello_self *to)
{
    struct talk t;
    talk_begin(&t, from, to, intro_to(from->id, to->id));
    talk_run(&t);
    cr_assert_eq(t.dialer_rc, t.guest_rc);
    talk_end(&t);
    return t.dialer_rc == 1;
}

Test(hello, nodes_connect_if_at_most_one_step_of_a_rotation_apart)
{
    static const struct hello_secrets steps[] = {
        {"old", ""}, {"old", "new"}, {"new", "old"}, {"new", ""}};
    struct hello_self a = node(1, NULL);
    struct hello_self b = node(2, NULL);
    for (int i = 0; i < 4; i++) {
        for (int k = 0; k < 4; k++) {
            hello_set_secrets(&a, &steps[i]);
            hello_set_secrets(&b, &steps[k]);
            cr_assert_eq(connects(&a, &b) && connects(&b, &a), abs(i - k) <= 1,
                         "steps %d and %d", i, k);
        }
    }
}

Test(hello, a_hello_keeps_the_secrets_that_it_began_with)
{
    static const struct hello_secrets other = {"other", ""};
    struct hello_self a = node(1, "old");
    struct hello_self b = node(2, "old");
    struct talk t;
    talk_begin(&t, &a, &b, intro_to(1, 2));
    hello_set_secrets(&b, &other);
    talk_run(&t);
    cr_assert_eq(t.dialer_rc, 1);
    talk_end(&t);
    cr_assert_not(connects(&a, &b));
}

Test(hello, a_secret_on_one_side_only_is_refused)
{
    struct hello_self with = node(1, "open sesame");
    struct hello_self without = node(2, NULL);
    cr_assert_eq(refusal_of(&with, &without, intro_to(1, 2)),
                 HELLO_SECRET_UNKNOWN);
    cr_assert_eq(refusal_of(&without, &with, intro_to(2, 1)),
                 HELLO_SECRET_WANTED);
}

Test(hello, another_cluster_is_refused)
{
    struct hello_self a = node(1, NULL);
    struct hello_self b = node(2, NULL);
    b.name_hash = 78;
    cr_assert_eq(refusal_of(&a, &b, intro_to(1, 2)), HELLO_BAD_CLUSTER);
}

Test(hello, wrong_node_ids_are_refused)
{
    struct hello_self a = node(1, NULL);
    struct hello_self b = node(2, NULL);
    cr_assert_eq(refusal_of(&a, &b, intro_to(1, 3)), HELLO_BAD_NODE);
    cr_assert_eq(refusal_of(&a, &b, intro_to(2, 2)), HELLO_BAD_NODE);
    cr_assert_eq(refusal_of(&a, &b, intro_to(0, 2)), HELLO_BAD_NODE);
    cr_assert_eq(refusal_of(&a, &b, intro_to(64, 2)), HELLO_BAD_NODE);
}

Test(hello, another_version_is_named_as_the_reason)
{
    struct hello_self a = node(1, NULL);
    struct hello_self b = node(2, NULL);
    struct talk t;
    talk_begin(&t, &a, &b, intro_to(1, 2));
    t.to_guest.data[WIRE_HEADER_LEN + 9]++; /* behind the magic number */
    talk_run(&t);
    cr_assert_eq(hello_guest_refusal(t.guest), HELLO_BAD_VERSION);
    talk_end(&t);
}

Test(hello, a_dialer_that_speaks_newer_versions_too_is_accepted)
{
    struct hello_self a = node(1, NULL);
    struct hello_self b = node(2, NULL);
    struct talk t;
    talk_begin(&t, &a, &b, intro_to(1, 2));
    t.to_guest.data[WIRE_HEADER_LEN + 48]++; /* reserved */
    talk_run(&t);
    cr_assert_eq(t.guest_rc, 1);
    cr_assert_eq(t.dialer_rc, 1);
    talk_end(&t);
}

Test(hello, a_flipped_bit_anywhere_in_the_proof_is_refused)
{
    struct hello_self a = node(1, "s");
    struct hello_self b = node(2, "s");
    for (size_t i = 0; i < HELLO_MAC_LEN; i++) {
        struct talk t;
        talk_begin(&t, &a, &b, intro_to(1, 2));
        t.guest_rc =
            hello_guest_step(t.guest, &t.to_guest, &t.to_dialer, &t.seen);
        t.dialer_rc = cluster_hello_step(t.dialer, &t.to_dialer, &t.to_guest);
        cr_assert_eq(t.to_guest.len, WIRE_HEADER_LEN + HELLO_MAC_LEN);
        t.to_guest.data[WIRE_HEADER_LEN + i] ^= 1;
        talk_run(&t);
        cr_assert_eq(hello_guest_refusal(t.guest), HELLO_BAD_PROOF);
        talk_end(&t);
    }
}

/* Whoever recorded a hello cannot use its proof for another connection. */
Test(hello, a_replayed_dialog_is_refused)
{
    struct hello_self a = node(1, "s");
    struct hello_self b = node(2, "s");
    struct talk t;
    talk_begin(&t, &a, &b, intro_to(1, 2));
    struct buf recorded = {0};
    buf_add(&recorded, t.to_guest.data, t.to_guest.len);
    t.guest_rc = hello_guest_step(t.guest, &t.to_guest, &t.to_dialer, &t.seen);
    t.dialer_rc = cluster_hello_step(t.dialer, &t.to_dialer, &t.to_guest);
    buf_add(&recorded, t.to_guest.data, t.to_guest.len);
    talk_end(&t);

    struct hello_guest *again = hello_guest_create(&b, 9, EVERYBODY);
    struct buf out = {0};
    struct hello_intro seen;
    cr_assert_eq(hello_guest_step(again, &recorded, &out, &seen), ERR_DENIED);
    cr_assert_eq(hello_guest_refusal(again), HELLO_BAD_PROOF);
    hello_guest_destroy(again);
    buf_close(&recorded);
    buf_close(&out);
}

Test(hello, an_acceptor_that_asks_for_no_proof_is_not_trusted)
{
    struct hello_self a = node(1, "s");
    struct hello_self impostor = node(2, NULL);
    struct hello_intro intro = intro_to(1, 2);
    struct cluster_hello *h = hello_dial(&a, &intro);
    struct buf in = {0};
    struct buf out = {0};
    cr_assert_eq(cluster_hello_step(h, &in, &out), 0);
    struct buf body = {0};
    buf_add_u64(&body, 1);
    wire_encode(&in, WIRE_ACCEPT, buf_bytes(&body));
    cr_assert_eq(cluster_hello_step(h, &in, &out), ERR_DENIED);
    cr_assert_str_empty(impostor.secrets.primary);
    cluster_hello_end(h);
    buf_close(&in);
    buf_close(&out);
    buf_close(&body);
}

/* The acceptor knows the challenge and could send the dialer's own proof back
 * to it. */
Test(hello, a_reflected_proof_is_not_trusted)
{
    struct hello_self a = node(1, "s");
    struct hello_intro intro = intro_to(1, 2);
    struct cluster_hello *h = hello_dial(&a, &intro);
    struct buf in = {0};
    struct buf out = {0};
    cr_assert_eq(cluster_hello_step(h, &in, &out), 0);
    buf_clear(&out);
    const uint8_t nonce[HELLO_NONCE_LEN] = {0};
    wire_encode(&in, WIRE_CHALLENGE, bytes_of(nonce, sizeof nonce));
    cr_assert_eq(cluster_hello_step(h, &in, &out), 0);
    cr_assert_eq(out.len, WIRE_HEADER_LEN + HELLO_MAC_LEN);
    wire_encode_numbered(&in, WIRE_ACCEPT, 0,
                         bytes_of(out.data + WIRE_HEADER_LEN, HELLO_MAC_LEN));
    cr_assert_eq(cluster_hello_step(h, &in, &out), ERR_DENIED);
    cluster_hello_end(h);
    buf_close(&in);
    buf_close(&out);
}

Test(hello, bytes_may_come_one_by_one_and_the_rest_stays)
{
    struct hello_self a = node(1, "s");
    struct hello_self b = node(2, "s");
    struct talk t;
    talk_begin(&t, &a, &b, intro_to(1, 2));
    struct buf one = {0};
    struct buf rest = {0};
    while (t.guest_rc == 0) {
        for (size_t i = 0; i < t.to_guest.len && t.guest_rc == 0; i++) {
            buf_add(&one, t.to_guest.data + i, 1);
            t.guest_rc = hello_guest_step(t.guest, &one, &t.to_dialer, &t.seen);
        }
        buf_clear(&t.to_guest);
        if (t.guest_rc == 1) {
            buf_add(&t.to_dialer, "more", 4);
        }
        t.dialer_rc = cluster_hello_step(t.dialer, &t.to_dialer, &t.to_guest);
    }
    cr_assert_eq(t.guest_rc, 1);
    cr_assert_eq(t.dialer_rc, 1);
    cr_assert(bytes_equal_str(buf_bytes(&t.to_dialer), "more"));
    buf_close(&one);
    buf_close(&rest);
    talk_end(&t);
}

Test(hello, garbage_is_refused)
{
    struct hello_self b = node(2, NULL);
    struct hello_guest *g = hello_guest_create(&b, 1, EVERYBODY);
    struct buf in = {0};
    struct buf out = {0};
    struct hello_intro seen;
    buf_add_str(&in, "GET / HTTP/1.1\r\n\r\n");
    cr_assert_eq(hello_guest_step(g, &in, &out, &seen), ERR_DENIED);
    cr_assert_eq(hello_guest_refusal(g), HELLO_BAD_FORM);
    hello_guest_destroy(g);
    buf_close(&in);
    buf_close(&out);
}

Test(hello, a_dialer_is_only_who_its_certificate_names)
{
    struct hello_self a = node(1, NULL);
    struct hello_self b = node(2, NULL);
    struct hello_intro intro = intro_to(1, 2);
    struct hello_intro seen;
    struct hello_guest *g = hello_guest_create(&b, 9, 1u << 3);
    struct cluster_hello *h = hello_dial(&a, &intro);
    struct buf to = {0};
    struct buf back = {0};
    cr_assert_eq(cluster_hello_step(h, &back, &to), 0);
    cr_assert_eq(hello_guest_step(g, &to, &back, &seen), ERR_DENIED);
    cr_assert_eq(hello_guest_refusal(g), HELLO_OTHER_CERTIFICATE);
    cr_assert_eq(cluster_hello_step(h, &back, &to), ERR_DENIED);
    cr_assert_eq(hello_dial_refusal(h), HELLO_OTHER_CERTIFICATE);
    cluster_hello_end(h);
    hello_guest_destroy(g);
    buf_close(&to);
    buf_close(&back);
}
