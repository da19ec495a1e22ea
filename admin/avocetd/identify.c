#include "admin/avocetd/identify.h"

#include "base/address.h"
#include "base/error.h"
#include "broker/config/config.h"
#include "broker/state/ground/store/rows.h"
#include "broker/state/model/settings.h"
#include "cluster/offline/identify.h"

#include <jansson.h>
#include <stdio.h>

/* The settings that a node stores by itself, and the password that a bundle
 * replaces. Any other setting counts as the user's data. */
static const char *const automatic_settings[] = {
    "clock",
    "founding_level",
    "password/admin",
    "queue_disk_auto",
    "queue_disk_ceiling",
    "queue_disk_scale",
    "queue_disk_voters",
    "queue_memory_auto",
    "ended_disk_auto",
    "ended_memory_auto",
    DEDUP_MEMORY_SETTING,
    FULL_DISKS_SETTING,
};

/* Nodes of release 0.9.0 stored one such setting each when they stopped. */
#define STOP_REPORT_SETTING "stop_report/"

static bool is_automatic(const struct table_row *row)
{
    struct bytes name;
    struct bytes value;
    if (row->table != ROW_SETTING ||
        !setting_row_read(row->value, &name, &value)) {
        /* A lane's owner and its messages have rows in other tables. */
        return row->table == ROW_MACHINE || row->table == ROW_INTEREST ||
               row->table == ROW_LANE;
    }
    size_t count = sizeof automatic_settings / sizeof *automatic_settings;
    for (size_t i = 0; i < count; i++) {
        if (bytes_equal_str(name, automatic_settings[i])) {
            return true;
        }
    }
    const struct bytes prefix = bytes_str(STOP_REPORT_SETTING);
    return name.len > prefix.len &&
           bytes_equal(bytes_of(name.p, prefix.len), prefix);
}

static int find_user_data(void *ctx, struct tables *state)
{
    bool *used = ctx;
    struct tables_view *view = NULL;
    int rc = tables_view_open(state, &view);
    if (rc != 0) {
        return rc;
    }
    struct tables_cursor *cursor = tables_cursor_open(view);
    struct table_row row;
    do {
        rc = tables_cursor_next(cursor, &row);
    } while (rc == 1 && is_automatic(&row));
    *used = rc == 1;
    tables_cursor_close(cursor);
    tables_view_close(view);
    return *used ? 0 : rc;
}

/* Consumes `answer`. */
static int print_answer(json_t *answer, char *error)
{
    if (answer == NULL) {
        (void)snprintf(error, 256, "persistence_location is not valid UTF-8");
        return ERR_INVALID;
    }
    (void)json_dumpf(answer, stdout, 0);
    (void)putchar('\n');
    json_decref(answer);
    return 0;
}

int daemon_identify(const struct offline_options *opt, char *error)
{
    struct offline_identity found;
    bool used = false;
    struct offline_options reviewed = *opt;
    reviewed.review = find_user_data;
    reviewed.review_ctx = &used;
    int rc = offline_identify(&reviewed, &found, error);
    if (rc != 0) {
        return rc;
    }
    return print_answer(
        json_pack("{s:s,s:I,s:b,s:b}", "directory", opt->data_dir, "node_id",
                  (json_int_t)found.id, "clustered", found.clustered, "used",
                  used || found.log_ahead),
        error);
}

int daemon_describe(const struct config *cfg, char *error)
{
    json_t *hosts = json_object();
    json_t *peers = json_array();
    for (size_t i = 0; i < cfg->member_count; i++) {
        char id[16];
        (void)snprintf(id, sizeof id, "%u", (unsigned)cfg->members[i].id);
        struct host_port at = {0};
        (void)address_parse(bytes_str(cfg->members[i].address),
                            &at); /* valid */
        json_object_set_new(hosts, id, json_string(at.host));
        if (cfg->members[i].id != cfg->node_id) {
            json_array_append_new(
                peers, json_pack("{s:s,s:o}", "host", at.host, "port",
                                 json_sprintf("%u", (unsigned)at.port)));
        }
    }
    return print_answer(
        json_pack("{s:s,s:I,s:b,s:o,s:o,s:I}", "directory", cfg->data_dir,
                  "node_id", (json_int_t)cfg->node_id, "api",
                  cfg->admin_listener != NULL, "hosts", hosts, "peers", peers,
                  "level", (json_int_t)cfg->feature_level),
        error);
}
