#include "admin/avocetd/outbound.h"

#include "base/error.h"
#include "broker/config/config.h"
#include "broker/state/ground/store/rows.h"
#include "broker/state/model/settings.h"
#include "plugins/api/bridge_node.h"

#include <stdio.h>
#include <string.h>

/* ---- the stored state */

static int read_setting(void *ctx, uint64_t key, struct bytes row)
{
    struct outbound *o = ctx;
    struct bytes setting;
    struct bytes value;
    struct bytes name;
    struct sink_record record;
    if (!setting_row_read(row, &setting, &value)) {
        return ERR_CORRUPT;
    }
    o->bridges_paused |= bytes_equal_str(setting, BRIDGE_PAUSED_SETTING);
    if (!sink_name_of_setting(setting, &name) || !sink_name_valid(name) ||
        !sink_record_decode(&record, value)) {
        return 0;
    }
    if (o->sink_count == SINKS_MAX) {
        return ERR_CORRUPT;
    }
    struct outbound_sink *sink = &o->sinks[o->sink_count++];
    *sink = (struct outbound_sink){.paused = record.paused, .key = key};
    memcpy(sink->name, name.p, name.len);

    struct buf paused = {0};
    record.paused = true;
    sink_record_encode(&paused, &record);
    setting_row_write(&sink->row, setting, buf_bytes(&paused));
    buf_close(&paused);
    return 0;
}

static int pause_all(const struct outbound *o, struct tables *state)
{
    struct table_write writes[SINKS_MAX + 1];
    struct buf bridges = {0};
    size_t count = 0;
    for (; count < o->sink_count; count++) {
        writes[count] =
            (struct table_write){.table = ROW_SETTING,
                                 .key = o->sinks[count].key,
                                 .value = buf_bytes(&o->sinks[count].row)};
    }
    /* Even without bridges: the node may be started with another file. */
    setting_row_write(&bridges, bytes_str(BRIDGE_PAUSED_SETTING),
                      bytes_str("true"));
    writes[count++] = (struct table_write){.table = ROW_SETTING,
                                           .key = SETTING_OFFLINE_KEY,
                                           .value = buf_bytes(&bridges)};
    int rc = tables_commit_rows(state, writes, count);
    buf_close(&bridges);
    return rc;
}

int outbound_review(void *ctx, struct tables *state)
{
    struct outbound *o = ctx;
    struct tables_view *view = NULL;
    int rc = tables_view_open(state, &view);
    if (rc != 0) {
        return rc;
    }
    rc = tables_view_foreach(view, ROW_SETTING, read_setting, o);
    tables_view_close(view);
    return rc == 0 && o->pause ? pause_all(o, state) : rc;
}

void outbound_close(struct outbound *o)
{
    for (size_t i = 0; i < o->sink_count; i++) {
        buf_close(&o->sinks[i].row);
    }
}

/* ---- the report */

static bool has_sink(const struct outbound *o, const char *name)
{
    for (size_t i = 0; i < o->sink_count; i++) {
        if (strcmp(o->sinks[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

static void list_bridges(struct buf *out, const struct config *cfg)
{
    for (size_t i = 0; i < cfg->realm_count; i++) {
        const struct plugin_realm *realm = &cfg->realms[i];
        if (realm->plugin_count == 0 ||
            strcmp(realm->plugins[0].plugin, "bridge") != 0) {
            continue;
        }
        for (size_t k = 0; k < realm->plugins[0].option_count; k++) {
            const struct plugin_option *option = &realm->plugins[0].options[k];
            if (strcmp(option->name, "connection") == 0) {
                buf_printf(out, "  bridge %s\n", option->value);
            }
        }
    }
}

void outbound_report(const struct outbound *o, const struct config *cfg,
                     bool frozen)
{
    struct buf active = {0};
    for (size_t i = 0; i < o->sink_count; i++) {
        const char *name = o->sinks[i].name;
        if (o->pause || o->sinks[i].paused) {
            printf("sink %s is paused until 'avocetctl sinks resume %s'\n",
                   name, name);
        } else {
            buf_printf(&active, "  sink %s\n", name);
        }
    }
    for (size_t i = 0; i < cfg->sinks.plugin_count; i++) {
        const char *name = cfg->sinks.plugins[i].plugin;
        if (!has_sink(o, name)) {
            buf_printf(&active,
                       "  sink %s, which only the configuration file defines; "
                       "--paused does not cover it\n",
                       name);
        }
    }
    if (o->pause || o->bridges_paused) {
        puts("bridges are paused until 'avocetctl bridges resume'");
    } else {
        list_bridges(&active, cfg);
    }
    (void)fflush(stdout);
    if (active.len > 0) {
        (void)fprintf(stderr,
                      "avocetd: warning: as soon as %s, it calls "
                      "the destinations of:\n%.*s",
                      frozen ? "you unfreeze this node" : "this node starts",
                      (int)active.len, (const char *)active.data);
    }
    buf_close(&active);
}
