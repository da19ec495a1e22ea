#include "admin/http/messages/message_row.h"

#include "admin/http/core/context.h"
#include "admin/http/core/dates.h"

void message_row_put(struct buf *out, const struct message_row *row)
{
    buf_add_u64(out, row->id);
    buf_add_u64(out, row->published_ms);
    buf_add_u64(out, row->due_ms);
    buf_add_u8(out, row->qos);
    buf_add_blob(out, row->topic);
    buf_add_blob(out, row->client_id);
    buf_add_blob(out, row->username);
    buf_add_blob(out, row->payload);
}

bool message_row_next(struct reader *r, struct message_row *out)
{
    if (reader_left(r) == 0) {
        return false;
    }
    out->id = reader_u64(r);
    out->published_ms = reader_u64(r);
    out->due_ms = reader_u64(r);
    out->qos = reader_u8(r);
    out->topic = reader_blob(r);
    out->client_id = reader_blob(r);
    out->username = reader_blob(r);
    out->payload = reader_blob(r);
    return !r->failed;
}

json_t *message_row_json(const struct message_row *row)
{
    json_t *o = json_object();
    json_object_set_new(o, "msgid", json_id(row->id));
    json_object_set_new(o, "topic", json_bytes(row->topic));
    json_object_set_new(o, "qos", json_uint(row->qos));
    json_object_set_new(o, "publish_at", json_event(row->published_ms));
    json_object_set_new(o, "from_clientid", json_bytes(row->client_id));
    json_object_set_new(o, "from_username", json_bytes(row->username));
    return o;
}
