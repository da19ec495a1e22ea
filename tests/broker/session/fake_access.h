/* The access decision of the harness: it answers as the test says in `rig` and
 * writes down what it was asked. Included by harness.h, behind the rig. */
#ifndef TESTS_SESSION_FAKE_ACCESS_H
#define TESTS_SESSION_FAKE_ACCESS_H

static void note_who(const struct session_identity *who,
                     const struct session_question *question)
{
    snprintf(rig.who, sizeof(rig.who), "%.*s/%.*s", (int)who->client_id.len,
             (const char *)who->client_id.p, (int)who->username.len,
             (const char *)who->username.p);
    if (question != NULL) {
        cr_assert_eq(question->inbox, rig.own);
        cr_assert_neq(question->ticket, rig.ticket);
        rig.ticket = question->ticket;
    }
}
static uint8_t on_authenticate(void *ctx, const struct session_identity *who,
                               const struct session_credentials *credentials,
                               const struct session_question *question)
{
    note_who(who, question);
    rig.credentials = *credentials;
    return rig.auth_reason;
}
static uint8_t on_exchange(void *ctx, const struct session_identity *who,
                           const struct session_step *step,
                           const struct session_question *question)
{
    note_who(who, question);
    snprintf(rig.step_data, sizeof(rig.step_data), "%.*s=%.*s",
             (int)step->method.len, (const char *)step->method.p,
             (int)step->data.len, (const char *)step->data.p);
    cr_assert_not_null(rig.steps);
    uint8_t answer = *rig.steps++;
    bool goes_on =
        answer == SESSION_ACCESS_LATER || answer == SESSION_ACCESS_CONTINUE;
    rig.exchanges += *step->state == NULL && goes_on ? 1 : 0;
    rig.exchanges -= *step->state != NULL && !goes_on ? 1 : 0;
    *step->state = &rig.exchanges;
    if (answer != SESSION_ACCESS_LATER) {
        buf_printf(step->reply, "reply %02x", answer);
    }
    if (answer == 0 && rig.found_username != NULL) {
        buf_add_str(step->username, rig.found_username);
    }
    return answer;
}
static void on_exchange_end(void *ctx, void *state)
{
    cr_assert_eq(state, &rig.exchanges);
    rig.exchanges--;
}
static enum session_decision on_allow(void *ctx,
                                      const struct session_identity *who,
                                      const struct session_request *r,
                                      const struct session_question *question)
{
    rig.access_asked++;
    note_who(who, question);
    /* A delivery cannot wait. */
    cr_assert(r->action != SESSION_ACTION_DELIVER || question == NULL);
    snprintf(rig.asked, sizeof(rig.asked), "%d:%.*s:%u%s", (int)r->action,
             (int)r->topic.len, (const char *)r->topic.p, (unsigned)r->qos,
             r->retain ? "R" : "");
    if (rig.later_topic != NULL && bytes_equal_str(r->topic, rig.later_topic)) {
        return question != NULL ? SESSION_LATER : SESSION_DENY;
    }
    if (rig.denied_client != NULL &&
        !bytes_equal_str(who->client_id, rig.denied_client)) {
        return SESSION_ALLOW;
    }
    return rig.denied_topic == NULL ||
                   !bytes_equal_str(r->topic, rig.denied_topic)
               ? SESSION_ALLOW
               : SESSION_DENY;
}
static bool on_decides(void *ctx, unsigned listener, enum session_action action)
{
    return !rig.nothing_decided &&
           (action != SESSION_ACTION_DELIVER || rig.deliver_decided);
}
static void on_event(void *ctx, const struct session_identity *who,
                     enum session_event event, uint8_t reason)
{
    size_t at = strlen(rig.events);
    snprintf(rig.events + at, sizeof(rig.events) - at, "%c%.*s:%02x ",
             event == SESSION_EVENT_CONNECTED ? '+' : '-',
             (int)who->client_id.len, (const char *)who->client_id.p, reason);
}
static const struct session_access fake_access = {
    .authenticate = on_authenticate,
    .exchange = on_exchange,
    .exchange_end = on_exchange_end,
    .allow = on_allow,
    .decides = on_decides,
    .event = on_event,
};

#endif
