#include "admin/avocetctl/deploy/bundle.h"

#include "admin/json/text.h"
#include "base/mem.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define FORMAT 1

bool host_is_valid(const char *host)
{
    return certs_name_is_valid(host) && strchr("*-.", host[0]) == NULL &&
           strlen(host) <= BUNDLE_HOST_MAX;
}

char *host_address(const char *host, const char *port)
{
    return strchr(host, ':') != NULL ? mem_printf("[%s]:%s", host, port)
                                     : mem_printf("%s:%s", host, port);
}

unsigned hosts_find(const struct hosts *hosts, const char *host)
{
    for (unsigned id = 1; id <= CERTS_NODES_MAX; id++) {
        if (hosts->by_id[id] != NULL &&
            strcasecmp(hosts->by_id[id], host) == 0) {
            return id;
        }
    }
    return 0;
}

unsigned hosts_count(const struct hosts *hosts)
{
    unsigned count = 0;
    for (unsigned id = 1; id <= CERTS_NODES_MAX; id++) {
        count += hosts->by_id[id] != NULL;
    }
    return count;
}

json_t *hosts_encode(const struct hosts *hosts)
{
    json_t *object = json_object();
    for (unsigned id = 1; id <= CERTS_NODES_MAX; id++) {
        if (hosts->by_id[id] != NULL) {
            char key[16];
            (void)snprintf(key, sizeof key, "%u", id);
            json_object_set_new(object, key, json_string(hosts->by_id[id]));
        }
    }
    return object;
}

bool hosts_decode(struct hosts *out, json_t *object)
{
    const char *key = NULL;
    json_t *value = NULL;
    *out = (struct hosts){0};
    json_object_foreach(object, key, value)
    {
        const char *host = json_string_value(value);
        uint64_t id = 0;
        if (!text_number(bytes_str(key), &id) || id == 0 ||
            id > CERTS_NODES_MAX || out->by_id[id] != NULL || host == NULL ||
            !host_is_valid(host) || hosts_find(out, host) != 0) {
            return false;
        }
        out->by_id[id] = host;
    }
    return hosts_count(out) > 0;
}

json_t *bundle_encode(const struct bundle *bundle)
{
    return json_pack("{s:i,s:i,s:o,s:s,s:s,s:s,s:s,s:s}", "avocet_bundle",
                     FORMAT, "node_id", (int)bundle->id, "nodes",
                     hosts_encode(&bundle->hosts), "ca", bundle->ca,
                     "certificate", bundle->certificate, "key", bundle->key,
                     "admin_password", bundle->admin_password, "mqtt_password",
                     bundle->mqtt_password);
}

bool bundle_decode(struct bundle *out, json_t *object)
{
    json_int_t format = 0;
    json_int_t id = 0;
    json_t *nodes = NULL;
    if (json_unpack(object, "{s:I,s:I,s:o,s:s,s:s,s:s,s:s,s:s!}",
                    "avocet_bundle", &format, "node_id", &id, "nodes", &nodes,
                    "ca", &out->ca, "certificate", &out->certificate, "key",
                    &out->key, "admin_password", &out->admin_password,
                    "mqtt_password", &out->mqtt_password) != 0 ||
        format != FORMAT || id < 1 || id > CERTS_NODES_MAX) {
        return false;
    }
    out->id = (unsigned)id;
    return hosts_decode(&out->hosts, nodes) && out->hosts.by_id[id] != NULL;
}
