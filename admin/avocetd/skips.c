#include "admin/avocetd/skips.h"

#include "admin/json/reply.h"
#include "base/error.h"
#include "base/mem.h"
#include "base/text.h"
#include "broker/replica/crash/crash.h"
#include "broker/state/ground/command_name.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/stalls/stalls.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

#define PLACE_SIZE 48U

static const char *format_place(struct command_place place,
                                char out[static PLACE_SIZE])
{
    /* With a precision of 0, the number 0 has no digits. */
    (void)snprintf(out, PLACE_SIZE, "%" PRIu64 ".%" PRIu32 "%s%.0" PRIu32,
                   place.index, place.number, place.message != 0 ? "." : "",
                   place.message);
    return out;
}

static struct skip *find(const struct skips *s, struct command_place place)
{
    for (size_t i = 0; i < s->count; i++) {
        if (s->items[i].place.index == place.index &&
            s->items[i].place.number == place.number &&
            s->items[i].place.message == place.message) {
            return &s->items[i];
        }
    }
    return NULL;
}

bool skips_parse(struct skips *s, const char *text)
{
    do {
        struct command_place place;
        text = crash_place_parse(&place, text);
        if (text == NULL || (*text != ',' && *text != '\0') ||
            place.number == 0 || s->count == SKIPS_MAX) {
            return false;
        }
        if (find(s, place) == NULL) {
            s->items = mem_realloc(s->items, (s->count + 1) * sizeof *s->items);
            s->items[s->count++] = (struct skip){.place = place};
        }
    } while (*text++ == ',');
    return true;
}

/* ---- describing a command */

static void put(json_t *o, const char *name, struct bytes value)
{
    if (value.len > 0) {
        json_object_set_new(o, name, json_bytes(value));
    }
}

static void put_session(json_t *o, const struct machine *m, uint64_t id)
{
    struct machine_session session;
    if (id != 0 && machine_session_by_id(m, id, &session)) {
        put(o, "clientid", session.client_id);
        put(o, "username", session.username);
    }
}

static void put_message(json_t *o, const struct message_parts *message)
{
    put(o, "topic", message->topic);
    json_object_set_new(o, "qos", json_integer(message->qos));
    json_object_set_new(o, "retain", json_boolean(message->retain));
    json_object_set_new(o, "properties_base64",
                        json_base64(message->properties));
    json_object_set_new(o, "payload_base64", json_base64(message->payload));
}

static void put_publish(json_t *o, const struct command_publish *p)
{
    put(o, "clientid", p->client_id);
    put(o, "username", p->username);
    put(o, "name", p->delayed_id);
    json_object_set_new(o, "delayed", json_boolean(p->delayed));
    put_message(o, &p->message);
}

/* The sender, as far as the command names it. */
static void put_source(json_t *o, const struct machine *m,
                       const struct command *c)
{
    if (command_publishes(c)) {
        put_session(o, m, c->publish.session);
        put_publish(o, &c->publish);
    } else if (c->type == COMMAND_OPEN) {
        put(o, "clientid", c->open.client_id);
        put(o, "username", c->open.username);
    } else if (c->type == COMMAND_CLOSED) {
        put_session(o, m, c->closed.session);
    } else if (c->type == COMMAND_SUBSCRIBE) {
        put(o, "clientid", c->subscribe.client_id);
        put_session(o, m, c->subscribe.session);
    } else if (c->type == COMMAND_UNSUBSCRIBE) {
        put_session(o, m, c->unsubscribe.session);
    } else if (c->type == COMMAND_SETTING) {
        put(o, "name", c->setting.name);
    }
}

static void put_timer(json_t *o, const struct delayed_view *timer)
{
    put(o, "name", timer->name);
    json_object_set_new(o, "repeats", json_boolean(delayed_repeats(timer)));
    if (timer->every_s != 0) {
        json_object_set_new(o, "every_s", json_integer(timer->every_s));
    }
}

/* The message, its publisher, and the receiver that loses it. A stream keeps
 * the message, and only that reader skips it. A delayed message reaches no
 * subscriber, but its time-out counts as fired. */
static void put_stored(json_t *o, const struct machine *m,
                       const struct observed_message *message)
{
    put_session(o, m, message->parts->origin);
    put(o, "clientid", message->client_id);
    put(o, "username", message->username);
    if (message->timer != NULL) {
        put_timer(o, message->timer);
    }
    struct buf backlog = {0};
    if (message->reader != NULL) {
        const struct stall_key key = {STALL_READER, message->reader->row.key};
        stall_name(m, key, &backlog);
    } else {
        stall_name_lane(m, message->lane, &backlog);
    }
    put(o, "backlog", buf_bytes(&backlog));
    buf_close(&backlog);
    put_message(o, message->parts);
}

bool skips_claim(struct skips *s, const struct machine *m,
                 struct command_place place, const struct command *c,
                 const struct observed_message *message)
{
    struct skip *skip = find(s, place);
    if (skip == NULL) {
        return false;
    }
    char text[PLACE_SIZE];
    skip->found = json_pack("{s:s,s:s}", "command", format_place(place, text),
                            "type", command_name(c->type));
    if (message != NULL) {
        put_stored(skip->found, m, message);
        return true;
    }
    put_source(skip->found, m, c);
    struct buf encoded = {0};
    command_encode(&encoded, c);
    json_object_set_new(skip->found, "encoded_base64",
                        json_base64(buf_bytes(&encoded)));
    buf_close(&encoded);
    return true;
}

/* ---- the results */

static int write_file(const char *path, const json_t *list, char *error)
{
    (void)unlink(path); /* of an attempt that was interrupted */
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool written = fd >= 0 && json_dumpfd(list, fd, JSON_INDENT(2)) == 0 &&
                   write(fd, "\n", 1) == 1 && fsync(fd) == 0;
    if (!written) {
        (void)snprintf(error, 256, "cannot write %.160s: %s", path,
                       strerror(errno));
    }
    if (fd >= 0) {
        (void)close(fd); /* synced */
    }
    return written ? 0 : ERR_IO;
}

int skips_save(const struct skips *s, const char *directory, char *error)
{
    json_t *list = json_array();
    int rc = 0;
    for (size_t i = 0; i < s->count && rc == 0; i++) {
        const struct skip *skip = &s->items[i];
        if (skip->found != NULL) {
            json_array_append(list, skip->found);
        } else {
            char text[PLACE_SIZE];
            (void)snprintf(error, 256,
                           "cannot skip %s: this node's log has no such "
                           "command after its checkpoint; nothing was salvaged",
                           format_place(skip->place, text));
            rc = ERR_NOTFOUND;
        }
    }
    if (rc == 0 && s->count > 0) {
        char *path = mem_printf("%s/" SKIPS_FILE, directory);
        rc = write_file(path, list, error);
        mem_free(path);
    }
    json_decref(list);
    return rc;
}

static void print_skip(const struct skip *skip)
{
    static const char *const shown[] = {
        "command", "type", "clientid", "username", "topic", "name", "backlog"};
    struct buf line = {0};
    buf_add_str(&line, "skipped:");
    for (size_t i = 0; i < sizeof shown / sizeof *shown; i++) {
        const char *value =
            json_string_value(json_object_get(skip->found, shown[i]));
        if (value != NULL) {
            buf_printf(&line, " %s=", shown[i]);
            text_escape(&line, bytes_str(value));
        }
    }
    printf("%.*s\n", (int)line.len, (const char *)line.data);
    buf_close(&line);
}

void skips_print(const struct skips *s, const char *directory)
{
    for (size_t i = 0; i < s->count; i++) {
        print_skip(&s->items[i]);
    }
    if (s->count > 0) {
        printf("the skipped commands are in %s/" SKIPS_FILE
               ", with their payloads\n",
               directory);
    }
}

void skips_close(struct skips *s)
{
    for (size_t i = 0; i < s->count; i++) {
        json_decref(s->items[i].found);
    }
    mem_free(s->items);
}
