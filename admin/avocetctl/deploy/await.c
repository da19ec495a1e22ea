#include "admin/avocetctl/deploy/await.h"

#include "admin/avocetctl/call.h"
#include "admin/avocetctl/deploy/archive.h"
#include "admin/avocetctl/deploy/layout.h"
#include "admin/avocetctl/deploy/survey.h"
#include "admin/avocetctl/deploy/system.h"
#include "admin/avocetctl/deploy/trust.h"
#include "admin/json/reply.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/text.h"

#include <unistd.h>

#define PATIENCE_MS 60000U
#define COPY_MS     3600000U
#define QUIET_MS    5000U /* alarms are normal while a node starts */

#define LOGINS "/authentication/password_based%3Abuilt_in_database/users"
#define RULES  "/authorization/sources/built_in_database/rules/users/"

/* Holds the certificate of the bundle that is founding a cluster. */
#define FOUNDING LAYOUT_DIR "/founding"
#define AUDIT_PAGE                                                             \
    "/audit?limit=100" /* a node keeps more entries than this                  \
                        */

#define COPYING_LINE "this node is copying the cluster's data\n"

enum progress { BLOCKED, COPYING, AWAITING_HOSTS, SERVING };

struct wait {
    enum progress (*observe)(const struct wait *wait, struct buf *report);
    const struct api *api;
    unsigned id;
    const struct bundle *bundle; /* for await_node() */
    const char *source;          /* for await_serving() */
};

/* Returns the HTTP status, or 0. Consumes `body`. Reports a failure in `report`
 * and stores the response in *out; both may be NULL. */
static int call(const struct api *api, const char *method, const char *path,
                json_t *body, json_t **out, struct buf *report)
{
    char error[API_ERROR_SIZE] = "";
    struct api_reply reply = {0};
    int status = api_call(api, method, path, body, &reply, error) == 0
                     ? reply.status
                     : 0;
    /* 409: another host has just created the first user. */
    if (report != NULL && status / 100 != 2 && status != 409) {
        buf_printf(report, "the API of this node is not ready: %s", error);
        text_escape(report, json_get_bytes(reply.body, "message"));
        buf_add_u8(report, '\n');
    }
    if (out != NULL) {
        *out = json_incref(reply.body);
    }
    api_reply_close(&reply);
    return status;
}

static void report_alarms(const struct api *api, struct buf *report)
{
    json_t *body = NULL;
    (void)call(api, "GET", "/alarms?merged=true", NULL, &body, NULL);
    const json_t *alarms = json_object_get(body, "data");
    for (size_t i = 0; i < json_array_size(alarms); i++) {
        buf_add_str(report, "alarm: ");
        text_escape(report,
                    json_get_bytes(json_array_get(alarms, i), "message"));
        buf_add_u8(report, '\n');
    }
    json_decref(body);
}

int await_note_founding(const struct bundle *bundle)
{
    return system_write(FOUNDING, bundle->certificate, 0600, SYSTEM_OWN_GROUP);
}

static bool is_founding(const struct bundle *bundle)
{
    char *noted = NULL;
    bool founding = system_read(FOUNDING, &noted) == DONE && noted != NULL &&
                    strcmp(noted, bundle->certificate) == 0;
    mem_free(noted);
    return founding;
}

/* Another host may have completed the founding long ago. */
static bool may_have_removed_users(const struct api *api)
{
    json_t *page = NULL;
    bool may =
        call(api, "GET", AUDIT_PAGE, NULL, &page, NULL) != 200 ||
        json_is_true(json_object_get(json_object_get(page, "meta"), "hasnext"));
    json_t *rows = json_object_get(page, "data");
    for (size_t i = 0; !may && i < json_array_size(rows); i++) {
        const char *method = "";
        const char *path = "";
        (void)json_unpack(json_array_get(rows, i), "{s:s,s:{s:s}}",
                          "http_method", &method, "http_request", "path",
                          &path);
        may = strcasecmp(method, "DELETE") == 0 &&
              strstr(path, "/authentication/") != NULL;
    }
    json_decref(page);
    return may;
}

/* Rules that the operator has stored for that name stay. */
static bool ensure_first_rule(const struct api *api, struct buf *report)
{
    if (call(api, "GET", RULES BUNDLE_MQTT_USER, NULL, NULL, NULL) == 200) {
        return true;
    }
    json_t *rules = json_pack("{s:[{s:s,s:s,s:s}]}", "rules", "permission",
                              "allow", "action", "all", "topic", "#");
    return call(api, "PUT", RULES BUNDLE_MQTT_USER, rules, NULL, report) /
               100 ==
           2;
}

/* The rule comes first, so that a repeat completes an interrupted run. */
static bool ensure_first_user(const struct bundle *bundle,
                              const struct api *api, struct buf *report)
{
    json_t *users = NULL;
    bool listed =
        call(api, "GET", LOGINS "?limit=1", NULL, &users, report) == 200;
    size_t count = json_array_size(json_object_get(users, "data"));
    json_decref(users);
    if (!listed || count > 0) {
        return listed;
    }
    if (!is_founding(bundle) || may_have_removed_users(api)) {
        buf_add_str(report,
                    "the cluster stores no MQTT user; 'avocetctl logins add' "
                    "and 'avocetctl rules set' create one\n");
        return true;
    }
    if (!ensure_first_rule(api, report)) {
        return false;
    }
    json_t *user = json_pack("{s:s,s:s}", "user_id", BUNDLE_MQTT_USER,
                             "password", bundle->mqtt_password);
    if (call(api, "POST", LOGINS, user, NULL, report) / 100 != 2) {
        return false;
    }
    buf_add_str(report, "created the MQTT user " BUNDLE_MQTT_USER "\n");
    return true;
}

/* For a node that is not an active member yet. */
static enum progress observe_joining(const struct bundle *bundle,
                                     const struct api *api, struct survey peers,
                                     struct buf *report)
{
    json_t *cluster = survey_cluster(bundle, api);
    const json_t *self = survey_member(cluster, bundle->id);
    enum progress progress = BLOCKED;
    if (cluster == NULL && peers.not_started > 0 && peers.unreachable == 0) {
        progress = AWAITING_HOSTS;
    } else if (json_is_true(json_object_get(cluster, "lease")) &&
               json_is_true(json_object_get(self, "linked"))) {
        buf_add_str(report, COPYING_LINE);
        progress = COPYING;
    }
    json_decref(cluster);
    return progress;
}

static enum progress observe_replaced(const struct wait *wait,
                                      struct buf *report)
{
    if (wait->source != NULL) {
        json_t *cluster = survey_host(wait->source, wait->api, NULL);
        const json_t *self = survey_member(cluster, wait->id);
        bool active = bytes_equal_str(json_get_bytes(self, "state"), "active");
        bool linked = json_is_true(json_object_get(self, "linked"));
        json_decref(cluster);
        if (!active) {
            buf_add_str(report, linked ? COPYING_LINE : "");
            return linked ? COPYING : BLOCKED;
        }
    }
    int status = call(wait->api, "GET", "/status", NULL, NULL, NULL);
    if (status == 0) { /* again, for the reason */
        status = call(wait->api, "GET", "/status", NULL, NULL, report);
    }
    return status == 200 ? SERVING : BLOCKED;
}

static enum progress observe_installed(const struct wait *wait,
                                       struct buf *report)
{
    const struct bundle *bundle = wait->bundle;
    const struct api *api = wait->api;
    struct survey peers = survey_peers(bundle, report);
    json_t *cluster = NULL;
    int status = call(api, "GET", "/cluster", NULL, &cluster, report);
    bool active = bytes_equal_str(
        json_get_bytes(survey_member(cluster, bundle->id), "state"), "active");
    json_decref(cluster);
    if (status == 200 && !active) {
        return observe_joining(bundle, api, peers, report);
    }
    bool serves =
        active && call(api, "GET", "/status", NULL, NULL, NULL) == 200;
    return serves && ensure_first_user(bundle, api, report) ? SERVING : BLOCKED;
}

/* Prints each line only once. */
static void print_news(struct buf *report, json_t *printed)
{
    char *rest = NULL;
    buf_add_u8(report, 0);
    for (char *line = strtok_r((char *)report->data, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        if (json_object_get(printed, line) == NULL) {
            json_object_set_new(printed, line, json_true());
            puts(line);
        }
    }
}

static enum progress poll_node(const struct wait *wait, uint64_t timeout_ms)
{
    uint64_t start_ms = clock_mono_ms();
    uint64_t limit_ms = timeout_ms != 0 ? timeout_ms : PATIENCE_MS;
    json_t *printed = json_object();
    for (;;) {
        struct buf report = {0};
        enum progress progress = wait->observe(wait, &report);
        uint64_t waited_ms = clock_mono_ms() - start_ms;
        if (progress == BLOCKED && waited_ms >= QUIET_MS) {
            report_alarms(wait->api, &report);
        }
        print_news(&report, printed);
        buf_close(&report);
        if (timeout_ms != 0 && progress != SERVING) {
            progress = BLOCKED;
        } else if (progress == COPYING && waited_ms < COPY_MS) {
            limit_ms = waited_ms + PATIENCE_MS;
        }
        if (progress == SERVING || progress == AWAITING_HOSTS ||
            waited_ms >= limit_ms) {
            json_decref(printed);
            return progress;
        }
        (void)sleep(1);
    }
}

static void print_usage(const struct bundle *bundle, const struct api *api)
{
    const char *host = bundle->hosts.by_id[bundle->id];
    char *address = host_address(host, BUNDLE_API_PORT);
    printf("\nNode %u serves clients.\n"
           "Health check: https://%s/status\n"
           "Dashboard:    https://%s (user admin, password in %s)\n",
           bundle->id, address, address, LAYOUT_ADMIN_PASSWORD);
    mem_free(address);
    /* The API warns if the operator's own files do not use the database. */
    char error[API_ERROR_SIZE];
    struct api_reply reply = {0};
    if (api_call(api, "GET", LOGINS "/" BUNDLE_MQTT_USER, NULL, &reply,
                 error) == 0 &&
        reply.status == 200 && json_array_size(reply.warnings) == 0) {
        printf("Publish from this host:\n"
               "  %s -h %s -p %s --cafile %s -u %s "
               "-P \"$(%scat %s)\" -q 1 -t hello -m world\n",
               access(ARCHIVE_INSTALLED_CLIENT, X_OK) == 0
                   ? ARCHIVE_INSTALLED_CLIENT
                   : "mosquitto_pub",
               host, BUNDLE_MQTT_PORT, LAYOUT_PUBLIC_CA, BUNDLE_MQTT_USER,
               getenv("SUDO_USER") != NULL ? "sudo " : "",
               LAYOUT_MQTT_PASSWORD);
    }
    api_reply_close(&reply);
}

int await_node(const struct bundle *bundle, uint64_t timeout_ms)
{
    char *password = NULL;
    if (system_read_password(LAYOUT_ADMIN_PASSWORD, &password) != DONE) {
        mem_free(password);
        return FAILED;
    }
    const struct api api = {.url = LAYOUT_URL,
                            .cafile = LAYOUT_PUBLIC_CA,
                            .user = "admin",
                            .password = password};
    const struct wait wait = {
        .observe = observe_installed, .api = &api, .bundle = bundle};
    enum progress progress = poll_node(&wait, timeout_ms);
    int rc = DONE;
    if (progress == SERVING || progress == AWAITING_HOSTS) {
        (void)unlink(FOUNDING); /* the last host creates the user */
    }
    if (progress == SERVING) {
        print_usage(bundle, &api);
    } else if (progress == AWAITING_HOSTS) {
        printf("\nNode %u is installed. It serves clients when the missing "
               "nodes are installed too.\n",
               bundle->id);
    } else {
        (void)trust_check_peers(bundle, &bundle->hosts, bundle->ca, false);
        rc = control_error("node %u is installed, but does not serve clients "
                           "yet. Check that the other nodes reach port %s of "
                           "%s, read 'journalctl -u avocet', and repeat this "
                           "command",
                           bundle->id, BUNDLE_PEER_PORT,
                           bundle->hosts.by_id[bundle->id]);
    }
    mem_free(password);
    return rc;
}

int await_serving(const struct api *api, unsigned id, const char *source,
                  uint64_t timeout_ms)
{
    const struct wait wait = {
        .observe = observe_replaced, .api = api, .id = id, .source = source};
    if (poll_node(&wait, timeout_ms) == SERVING) {
        return DONE;
    }
    return control_error("node %u does not serve clients yet; 'journalctl -u "
                         "avocet' shows why",
                         id);
}
