/* The refused messages of MQTT 3 in $misaddressed. */
#include "broker/mqtt/levels.h"
#include "tests/broker/state/levels/both_sides.h"

#define LIST LETTERS_MISADDRESSED
/* With this max_queue_disk, a login may hold 9 letters of SIZE, and all 19. */
#define SMALL_DISK "2000000"
#define SIZE       10000U

static struct command_publish letter_of(const char *user, unsigned number,
                                        size_t size)
{
    static char payload[20 * SIZE];
    cr_assert(number < JOBS_MAX && size >= 8 && size <= sizeof payload);
    (void)snprintf(payload, 8, "%u", number);
    return (struct command_publish){
        .delayed = true,
        .expiry_s = UINT32_MAX,
        .client_id = bytes_str("device"),
        .username = bytes_str(user),
        .address = bytes_str("$queue/t/a"),
        .message = {.topic = bytes_str("t/a"),
                    .payload = bytes_of(payload, size),
                    .qos = 1}};
}

static uint8_t submit(struct command_publish p)
{
    note_effects();
    const struct command c = {.type = COMMAND_PUBLISH, .publish = p};
    return fixture_apply(f, 1, &c).reason;
}

static uint8_t refuse(unsigned number, const char *address,
                      struct command_refusal refusal)
{
    struct command_publish p = letter_of("u", number, 8);
    p.address = bytes_str(address);
    p.refusal = refusal;
    return submit(p);
}

static void keep(const char *user, unsigned from, unsigned to, size_t size)
{
    for (unsigned number = from; number <= to; number++) {
        cr_assert_eq(submit(letter_of(user, number, size)), REASON_SUCCESS);
        settle();
    }
}

static unsigned kept_of(unsigned from, unsigned to)
{
    unsigned count = 0;
    (void)read_letters(LIST);
    for (unsigned number = from; number <= to; number++) {
        count += jobs[number].letters;
    }
    return count;
}

static const struct lane *the_list(void)
{
    return lanes_find(machine_lanes(f->m[0]), bytes_str(LIST));
}

static struct ticket_outcome replay(void)
{
    struct machine_result result = request_letters(LIST, true, 0);
    settle();
    return outcome_of(LIST, result);
}

TEST_BOTH_SIDES(refused, a_refusal_is_kept_with_its_reason,
                REFUSED_MESSAGES_LEVEL)
{
    for (unsigned reason = LETTER_NOT_AUTHORIZED; reason <= LETTER_BAD_REQUEST;
         reason++) {
        cr_assert_eq(
            refuse(reason, "t/a",
                   (struct command_refusal){.reason = (uint8_t)reason}),
            has_level ? REASON_SUCCESS : REASON_TOPIC_NAME_INVALID);
        fixture_reload(f, 1);
        (void)read_letters(LIST);
        cr_assert_eq(jobs[reason].letters, has_level);
        cr_assert(!has_level || jobs[reason].reason == reason);
    }
    cr_assert_eq(
        refuse(0, "t/a", (struct command_refusal){.reason = LETTER_MAX_AGE}),
        REASON_TOPIC_NAME_INVALID);
}

TEST_BOTH_SIDES(refused, a_login_displaces_only_its_own_letters,
                REFUSED_MESSAGES_LEVEL)
{
    set_limit("queue_disk_max", SMALL_DISK);
    keep("a", 0, 7, SIZE);
    uint64_t id = (kept_of(0, 0), jobs[0].letter_id);
    keep("b", 100, 149, SIZE);
    fixture_reload(f, 1); /* the leader has to read the list again */
    keep("b", 150, 199, SIZE);
    cr_assert_eq(kept_of(0, 7), has_level ? 8 : 0);
    cr_assert_eq(kept_of(100, 199), 9);
    cr_assert_eq(kept_of(191, 199), 9);
    cr_assert(!has_level || jobs[0].letter_id == id);
    fixture_check(f);
}

TEST_BOTH_SIDES(refused, a_replay_replaces_no_newer_retained_message,
                REFUSED_MESSAGES_LEVEL)
{
    set_policy("declared=true");
    for (unsigned number = 1; number <= 3; number++) {
        struct command_publish p = letter_of("u", number, 8);
        p.message.retain = true;
        p.message.topic = bytes_str(number == 1 ? "t/a" : "t/b");
        cr_assert_eq(submit(p), REASON_SUCCESS);
        f->at.stamp_ms++;
    }
    (void)PUBLISH(f, .topic = "t/a", .payload = "9", .qos = 1, .retain = true);
    cr_assert_eq(replay().done, 3);
    const struct retained *retained = machine_retained(f->m[0]);
    const struct message *a =
        retained_get(retained, bytes_str("t/a"))->body->message;
    const struct message *b =
        retained_get(retained, bytes_str("t/b"))->body->message;
    cr_assert_eq(message_payload(a).p[0], has_level ? '9' : '1');
    cr_assert_eq(message_payload(b).p[0], '3');
}

static void open_small(void)
{
    open_at_level(REFUSED_MESSAGES_LEVEL);
    set_limit("queue_disk_max", SMALL_DISK);
}

TestSuite(refused_list, .init = open_small, .fini = world_close);

Test(refused_list, a_replay_names_why_letters_stay)
{
    const struct command_refusal denied = {.reason = LETTER_NOT_AUTHORIZED};
    set_policy("declared=true");
    (void)refuse(1, "t/a", denied);
    (void)refuse(2, "$queue/t/a", denied);
    (void)refuse(3, "$delayed/5/t/a", denied);
    (void)refuse(4, "$dedup/k/t/a", denied);
    (void)refuse(5, "t/a",
                 (struct command_refusal){.reason = LETTER_NOT_RETAINED,
                                          .is_final = true});
    struct ticket_outcome outcome = replay();
    cr_assert_eq(outcome.done, 2);
    cr_assert_eq(outcome.left[TICKET_AMBIGUOUS], 2);
    cr_assert_eq(outcome.left[TICKET_UNREPLAYABLE], 1);
    cr_assert_eq(group_waiting(the_group()), 2);
    cr_assert_eq(kept_of(3, 5), 3);
}

Test(refused_list, a_letter_stays_while_it_cannot_be_retained)
{
    set_limit("retained_max", "1");
    (void)PUBLISH(f, .topic = "x", .payload = "9", .qos = 1, .retain = true);
    struct command_publish p = letter_of("u", 1, 8);
    p.message.retain = true;
    p.refusal.reason = LETTER_NOT_AUTHORIZED;
    cr_assert_eq(submit(p), REASON_SUCCESS);
    cr_assert(replay().full && kept_of(1, 1) == 1);
    set_limit("retained_max", "2");
    cr_assert_eq(replay().done, 1);
}

Test(refused_list, a_full_list_takes_from_the_largest_logins)
{
    keep("small", 0, 1, SIZE);
    for (unsigned round = 0; round < 30; round++) {
        keep("a", 100 + round, 100 + round, SIZE);
        keep("b", 200 + round, 200 + round, SIZE);
        keep("c", 300 + round, 300 + round, SIZE);
    }
    keep("late", 2, 3, SIZE);
    cr_assert_eq(kept_of(0, 3), 4);
    cr_assert_eq(the_list()->count, 19);
    cr_assert_eq(kept_of(126, 129) + kept_of(226, 229) + kept_of(326, 329), 12);
}

Test(refused_list, a_login_keeps_its_last_letter)
{
    keep("a", 0, 1, (size_t)12 * SIZE);
    cr_assert(kept_of(0, 1) == 1 && jobs[1].letters == 1);
}

Test(refused_list, long_names_count_towards_the_limit)
{
    static char name[SIZE];
    memset(name, 'n', sizeof name - 1);
    keep(name, 0, 99, 8);
    cr_assert_eq(kept_of(0, 99), 9);
}

Test(refused_list, an_old_letter_does_not_let_the_holes_grow)
{
    enum { BATCH = 500, ROUNDS = 160 };
    keep("a", 0, 0, 8);
    struct buf batch = {0};
    const struct command c = {.type = COMMAND_PUBLISH,
                              .publish = letter_of("b", 1, 8)};
    for (unsigned i = 0; i < BATCH; i++) {
        command_encode(&batch, &c);
    }
    for (unsigned round = 0; round < ROUNDS; round++) {
        note_effects();
        cr_assert_eq(fixture_batch(f, 1, buf_bytes(&batch)).reason, 0);
        settle();
    }
    buf_close(&batch);
    cr_assert_lt(lane_span(the_list()), 70000);
    cr_assert_eq(kept_of(0, 0), 1);
    fixture_check(f);
}

Test(refused_list, it_stops_growing_while_the_leader_does_not_prune)
{
    set_limit("queue_disk_max", "100000000");
    unsigned count = 0;
    while (submit(letter_of("a", 0, (size_t)20 * SIZE)) == REASON_SUCCESS) {
        cr_assert_lt(++count, 450);
    }
    settle();
    cr_assert_eq(the_list()->count, 24);
    cr_assert_eq(submit(letter_of("a", 0, 8)), REASON_SUCCESS);
}
