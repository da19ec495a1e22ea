#include "admin/avocetctl/publish.h"

#include "admin/avocetctl/deletion.h"
#include "admin/avocetctl/format.h"
#include "admin/json/reply.h"
#include "base/base64.h"
#include "base/io/file.h"
#include "base/mem.h"
#include "broker/mqtt/topic.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define PAYLOAD_MAX     (16u << 20) /* bytes; no node accepts more */
#define REQUEST_STALL_S 75U /* longer than the longest timeout of a call */

static int read_input(struct buf *out, size_t max)
{
    int error = file_read_fd(out, fileno(stdin), max);
    if (error == EFBIG) {
        return control_error("the payload is larger than 16 MiB");
    }
    return error == 0
               ? DONE
               : control_error("cannot read the payload from standard input");
}

/* Tools such as base64(1) wrap their output in lines. */
static void remove_line_breaks(struct buf *text)
{
    size_t kept = 0;
    for (size_t i = 0; i < text->len; i++) {
        if (text->data[i] != '\n' && text->data[i] != '\r') {
            text->data[kept++] = text->data[i];
        }
    }
    text->len = kept;
}

static void print_state(const struct control *c, const json_t *answer,
                        const char *field)
{
    struct buf state = {0};
    format_field(&state, field, json_object_get(answer, field));
    if (c->json) {
        control_print_json(answer);
    } else {
        printf("%s: %.*s\n", field, (int)state.len, (char *)state.data);
    }
    buf_close(&state);
}

static int publish(const struct control *c, json_t *message)
{
    struct api_reply r;
    int rc = control_call(c, "POST", "/publish", message, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE &&
               json_is_true(json_object_get(r.body, "duplicate"))) {
        puts("duplicate: published before");
        if (json_is_true(json_object_get(r.body, "timeout_pending"))) {
            puts("timeout_pending: the name was set again, and stays pending");
        }
        if (json_object_get(r.body, "schedule_state") != NULL) {
            print_state(c, r.body, "schedule_state");
        }
    } else if (rc == DONE && r.status == 202) {
        puts("published: no matching subscribers");
    } else if (rc == DONE) {
        printf("published: %s\n",
               json_string_value(json_object_get(r.body, "id")));
    } else if (rc == FAILED && r.status == 409 && c->delayed_cancel != NULL) {
        print_state(c, r.body, "timeout_state");
        rc = NOT_PENDING;
    }
    api_reply_close(&r);
    return rc;
}

int ctl_message(const struct control *c, const char *topic, const char *text,
                json_t **out)
{
    struct buf payload = {0};
    if (!utf8_valid(bytes_str(topic))) {
        return control_usage("the topic is not valid UTF-8");
    }
    if (strcmp(text, "-") != 0) {
        buf_add_str(&payload, text);
    } else if (read_input(&payload, c->base64 ? PAYLOAD_MAX / 2 * 3
                                              : PAYLOAD_MAX) != DONE) {
        buf_close(&payload);
        return FAILED;
    }
    if (c->base64) {
        remove_line_breaks(&payload);
    }
    /* The payload may be binary, so it is always sent as Base64. */
    json_t *message = json_object();
    json_object_set_new(message, "topic", json_bytes(bytes_str(topic)));
    json_object_set_new(message, "payload",
                        c->base64 ? json_bytes(buf_bytes(&payload))
                                  : json_base64(buf_bytes(&payload)));
    json_object_set_new(message, "payload_encoding", json_string("base64"));
    if (c->qos != NULL) { /* the default depends on the kind of message */
        json_object_set_new(message, "qos", json_integer(c->qos[0] - '0'));
    }
    json_object_set_new(message, "retain", json_boolean(c->retain));
    buf_close(&payload);
    *out = message;
    return DONE;
}

static void set_if_given(json_t *message, const char *field, const char *value)
{
    if (value != NULL) {
        json_object_set_new(message, field, json_string(value));
    }
}

int ctl_publish(const struct control *c)
{
    if (!utf8_valid(bytes_str(c->dedup_id)) ||
        !utf8_valid(bytes_str(c->delayed_cancel))) {
        return control_usage("--dedup-id and --delayed-cancel must be UTF-8");
    }
    json_t *message = NULL;
    int rc = ctl_message(c, c->words[0], c->words[1], &message);
    if (rc != DONE) {
        return rc;
    }
    set_if_given(message, "dedup_id", c->dedup_id);
    set_if_given(message, "delayed_cancel", c->delayed_cancel);
    return publish(c, message);
}

/* A terminal gets escaped text or Base64, and a pipe gets the exact bytes. */
static void print_reply(const json_t *reply)
{
    struct bytes payload = json_get_bytes(reply, "payload");
    struct buf out = {0};
    if (isatty(STDOUT_FILENO) == 1) {
        format_escaped(&out, payload);
        buf_add_u8(&out, '\n');
    } else if (bytes_equal_str(json_get_bytes(reply, "payload_encoding"),
                               "base64")) {
        (void)base64_decode(&out, payload);
    } else {
        buf_add(&out, payload.p, payload.len);
    }
    if (out.len > 0) {
        (void)fwrite(out.data, 1, out.len, stdout);
    }
    buf_close(&out);
}

int ctl_request(const struct control *c)
{
    if (!utf8_valid(bytes_str(c->words[2])) ||
        !utf8_valid(bytes_str(c->timeout))) {
        return control_usage("RESPONSE_TOPIC and --timeout must be UTF-8");
    }
    json_t *message = NULL;
    int rc = ctl_message(c, c->words[0], c->words[1], &message);
    if (rc != DONE) {
        return rc;
    }
    set_if_given(message, "response_topic", c->words[2]);
    set_if_given(message, "timeout", c->timeout);
    struct control patient = *c;
    struct api_reply r;
    patient.api.timeout_s = REQUEST_STALL_S;
    rc = control_call(&patient, "POST", "/request", message, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE) {
        print_reply(r.body);
    }
    api_reply_close(&r);
    return rc;
}

int ctl_retained_list(const struct control *c)
{
    static const struct column columns[] = {{"TOPIC", "topic"},
                                            {"QOS", "qos"},
                                            {"PUBLISHED", "publish_at"},
                                            {"PUBLISHER", "from_clientid"}};
    struct control all = *c;
    char *filter = NULL;
    if (c->count == 1) {
        filter = mem_printf("topic=%s", c->words[0]);
        all.words = &filter;
    }
    int rc =
        control_list(&all, "/mqtt/retainer/messages", columns, COUNT(columns));
    mem_free(filter);
    return rc;
}

int ctl_retained_show(const struct control *c)
{
    return control_call_named(c, "GET", "/mqtt/retainer/message/", "");
}

static int delete_retained(const struct control *c)
{
    return control_call_named(c, "DELETE", "/mqtt/retainer/message/", "");
}

int ctl_retained_delete(const struct control *c)
{
    return deletion_run(c, deletion_count_retained, delete_retained);
}
