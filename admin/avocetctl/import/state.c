/* Imports the retained messages, sessions and queues of a mosquitto.db. The
 * records are sent twice: first for the node to check, then to be applied. */
#include "admin/avocetctl/import/console.h"
#include "admin/avocetctl/import/import.h"
#include "admin/import/mosquitto_records.h"
#include "admin/json/reply.h"
#include "base/clock.h"
#include "base/mem.h"

#include <inttypes.h>

#define BATCH_BYTES (1u << 20) /* a larger record is sent alone */
#define TYPES       (IMPORT_SUBSCRIPTIONS + 1)

static const char *const type_names[TYPES] = {
    [IMPORT_RETAINED] = "retained messages",
    [IMPORT_SESSION] = "sessions",
    [IMPORT_QUEUED] = "queued messages",
    [IMPORT_SUBSCRIPTIONS] = "subscriptions",
};

/* A record of the batch that is being collected. */
struct pending {
    struct bytes name; /* its topic or client ID, in the file */
    size_t items, message_size;
};

struct pass {
    const struct control *control;
    const struct mosquitto_db *db;
    bool dry_run;
    int rc;
    struct report report;
    enum import_status *sessions; /* indexed like db->clients */
    json_t *capacity;             /* from the node's first response */
    uint64_t sent[TYPES], imported[TYPES], retained_bytes;
    bool incomplete; /* a record was not applied although the check passed */

    enum import_type type; /* of the batch */
    json_t *records;
    size_t bytes;
    struct pending pending[IMPORT_BATCH_MAX];
};

static enum import_status status_of(const json_t *result)
{
    enum import_status status = IMPORT_DONE;
    while (status < IMPORT_INVALID &&
           !bytes_equal_str(bytes_str(json_string_value(result)),
                            import_status_name(status))) {
        status++;
    }
    return status;
}

static void account(struct pass *p, const struct pending *record,
                    enum import_status status)
{
    static const char *const subjects[TYPES] = {
        [IMPORT_RETAINED] = "retained message",
        [IMPORT_SESSION] = "session",
        [IMPORT_QUEUED] = "for at least one queue, message",
        [IMPORT_SUBSCRIPTIONS] = "subscriptions of"};
    const char *why = "a limit of the cluster was reached";
    p->sent[p->type] += record->items;
    if (p->type == IMPORT_SESSION) {
        p->sessions[mosquitto_db_client(p->db, record->name) -
                    p->db->clients.items] = status;
    }
    if (status == IMPORT_DONE) {
        p->imported[p->type] += record->items;
        p->retained_bytes +=
            p->type == IMPORT_RETAINED ? record->message_size : 0;
        return;
    }
    if (status == IMPORT_PRESENT) {
        why = p->type == IMPORT_SESSION
                  ? "it was imported before"
                  : "the topic already has a retained message";
    } else if (status == IMPORT_IN_USE && p->type == IMPORT_SESSION) {
        why = "this client already has a session here; to replace it, run "
              "'clients end' first";
    } else {
        why = status == IMPORT_IN_USE
                  ? "the session was used or ended during the import"
                  : why;
        p->incomplete = true;
    }
    report_skip(&p->report, "%s '%.*s': %s", subjects[p->type],
                (int)(record->name.len < 200 ? record->name.len : 200),
                record->name.p, why);
}

static bool flush(void *ctx)
{
    struct pass *p = ctx;
    struct api_reply r;
    size_t count = json_array_size(p->records);
    if (count == 0 || p->rc != DONE) {
        return p->rc == DONE;
    }
    const size_t totals[TYPES] = {[IMPORT_RETAINED] = p->db->retained.count,
                                  [IMPORT_SESSION] = p->db->clients.count,
                                  [IMPORT_QUEUED] = p->db->queued.count,
                                  [IMPORT_SUBSCRIPTIONS] =
                                      p->db->subscriptions.count};
    console_progress("%s %s: %" PRIu64 " of %zu",
                     p->dry_run ? "Checking" : "Importing", type_names[p->type],
                     p->sent[p->type], totals[p->type]);
    p->rc = console_post(
        p->control, p->dry_run ? "/data/import?dry_run=true" : "/data/import",
        json_pack("{s:O}", "records", p->records), &r);
    const json_t *results = json_object_get(r.body, "results");
    if (p->rc == DONE && json_array_size(results) != count) {
        p->rc = control_error("unexpected response from the node");
    }
    for (size_t i = 0; i < count && p->rc == DONE; i++) {
        account(p, &p->pending[i], status_of(json_array_get(results, i)));
    }
    if (p->capacity == NULL) {
        p->capacity = json_incref(json_object_get(r.body, "capacity"));
    }
    api_reply_close(&r);
    (void)json_array_clear(p->records);
    p->bytes = 0;
    return p->rc == DONE;
}

static bool on_record(void *ctx, const struct import_record *record,
                      size_t items)
{
    struct pass *p = ctx;
    struct buf encoded = {0};
    import_record_encode(&encoded, record);
    bool fits = json_array_size(p->records) < IMPORT_BATCH_MAX &&
                p->bytes + encoded.len <= BATCH_BYTES;
    if (fits || flush(p)) {
        p->pending[json_array_size(p->records)] = (struct pending){
            .name = record->client_id.len > 0 ? record->client_id
                                              : record->message.topic,
            .items = items,
            .message_size = import_message_size(&record->message)};
        json_array_append_new(p->records, json_base64(buf_bytes(&encoded)));
        p->bytes += encoded.len;
        p->type = record->type;
    }
    buf_close(&encoded);
    return p->rc == DONE;
}

static struct pass *pass_run(const struct control *c,
                             const struct mosquitto_db *db, bool dry_run)
{
    struct pass *p = mem_zalloc(1, sizeof *p);
    p->control = c;
    p->db = db;
    p->dry_run = dry_run;
    p->records = json_array();
    p->sessions = mem_zalloc(db->clients.count, sizeof *p->sessions);
    report_init(&p->report);
    const struct mosquitto_conversion conversion = {.db = db,
                                                    .now_ms = clock_wall_ms(),
                                                    .sessions = p->sessions,
                                                    .report = &p->report,
                                                    .emit = on_record,
                                                    .flush = flush,
                                                    .ctx = p};
    (void)mosquitto_records(&conversion); /* p->rc has the outcome */
    return p;
}

static void pass_destroy(struct pass *p)
{
    report_close(&p->report);
    json_decref(p->records);
    json_decref(p->capacity);
    mem_free(p->sessions);
    mem_free(p);
}

static int check_capacity(const struct pass *p)
{
    const struct {
        const char *field, *what, *option;
        uint64_t needed;
    } limits[] = {
        {"retained", "retained messages", "max_retained_messages",
         p->imported[IMPORT_RETAINED]},
        {"retained_bytes", "bytes of retained messages", "max_retained_bytes",
         p->retained_bytes},
        {"sessions", "sessions", "max_clients", p->imported[IMPORT_SESSION]},
    };
    for (size_t i = 0; i < COUNT(limits); i++) {
        const json_t *left = json_object_get(p->capacity, limits[i].field);
        if (json_is_integer(left) &&
            limits[i].needed > (uint64_t)json_integer_value(left)) {
            return control_error(
                "the file has %" PRIu64
                " %s, but there is room for only %" JSON_INTEGER_FORMAT
                "; raise %s",
                limits[i].needed, limits[i].what, json_integer_value(left),
                limits[i].option);
        }
    }
    return DONE;
}

static int import_db(const struct control *c, const struct mosquitto_db *db)
{
    struct pass *p = pass_run(c, db, true);
    int rc = p->rc != DONE ? p->rc : check_capacity(p);
    if (rc != DONE) {
        pass_destroy(p);
        return console_failed(rc, NULL);
    }
    if (!c->dry_run) {
        pass_destroy(p);
        p = pass_run(c, db, false);
    }
    if (p->rc != DONE) {
        rc = console_failed(p->rc, "run it again before the clients connect");
    } else {
        console_report(
            c,
            json_pack("{s:o,s:o,s:o,s:o}", "retained_messages",
                      json_uint(p->imported[IMPORT_RETAINED]), "sessions",
                      json_uint(p->imported[IMPORT_SESSION]), "subscriptions",
                      json_uint(p->imported[IMPORT_SUBSCRIPTIONS]),
                      "queued_messages", json_uint(p->imported[IMPORT_QUEUED])),
            &p->report);
        rc = p->incomplete
                 ? console_failed(FAILED,
                                  "see the list of what was not imported")
                 : DONE;
    }
    pass_destroy(p);
    return rc;
}

int import_mosquitto_db(const struct control *c)
{
    struct buf file = {0};
    struct mosquitto_db db = {0};
    struct report report;
    report_init(&report);
    int rc = console_read(&file, c->words[0], MOSQUITTO_DB_SIZE_MAX);
    if (rc == DONE) {
        rc =
            mosquitto_db_parse(&db, buf_bytes(&file), &report)
                ? import_db(c, &db)
                : console_failed(
                      control_error("%s: %s", c->words[0], report.error), NULL);
    }
    mosquitto_db_close(&db);
    report_close(&report);
    buf_close(&file);
    return rc;
}
