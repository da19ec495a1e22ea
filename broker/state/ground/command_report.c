#include "broker/state/ground/command_report.h"

#include "broker/mqtt/job_request.h"
#include "broker/mqtt/topic.h"
#include "broker/state/ground/command.h"

#include <assert.h>

void command_report_put(struct buf *out, const struct command_report *report)
{
    assert(report->kind <= REPORT_EXTENDED);
    buf_add_u8(out, COMMAND_ACK_REPORT);
    buf_add_u8(out, (uint8_t)report->kind);
    buf_add_uvarint(out, report->session);
    buf_add_uvarint(out, report->conn);
    switch (report->kind) {
    case REPORT_PACE:
        buf_add_uvarint(out, report->member);
        buf_add_uvarint(out, report->serial);
        buf_add_uvarint(out, report->window);
        buf_add_uvarint(out, report->limit);
        buf_add_uvarint(out, report->allowance);
        buf_add_u8(out, report->stalled);
        break;
    case REPORT_RETURN:
        buf_add_uvarint(out, report->member);
        buf_add_uvarint(out, report->epoch);
        buf_add_uvarint(out, report->number);
        break;
    case REPORT_TIMED_OUT:
        buf_add_uvarint(out, report->member);
        buf_add_uvarint(out, report->job);
        buf_add_uvarint(out, report->number);
        buf_add_u8(out, report->excused);
        break;
    case REPORT_FAILED:
        buf_add_uvarint(out, report->member);
        buf_add_uvarint(out, report->job);
        buf_add_uvarint(out, report->number);
        buf_add_u8(out, (uint8_t)report->failure.action);
        buf_add_uvarint(out, report->failure.delay_ms);
        buf_add_blob(out, report->failure.error);
        break;
    case REPORT_RIGHTS:
    case REPORT_EXTENDED:
        break;
    }
}

static uint32_t read_u32(struct reader *r)
{
    uint64_t value = reader_uvarint(r);
    r->failed |= value > UINT32_MAX;
    return (uint32_t)value;
}

static bool read_bool(struct reader *r)
{
    uint8_t value = reader_u8(r);
    r->failed |= value > 1;
    return value == 1;
}

static void read_failure(struct reader *r, struct job_failure *out)
{
    uint8_t action = reader_u8(r);
    out->action = action <= JOB_RELEASE ? (enum job_action)action : JOB_FAIL;
    out->delay_ms = read_u32(r);
    out->error = reader_blob(r);
    r->failed |= action > JOB_RELEASE || out->delay_ms > JOB_DELAY_MAX_MS ||
                 out->error.len > JOB_TRACE_MAX || !utf8_valid(out->error);
}

void command_report_take(struct reader *r, struct command_report *out)
{
    *out = (struct command_report){0};
    uint8_t kind = reader_u8(r);
    if (kind > REPORT_EXTENDED) {
        r->failed = true;
        return;
    }
    out->kind = (enum report_kind)kind;
    out->session = reader_uvarint(r);
    out->conn = reader_uvarint(r);
    switch (out->kind) {
    case REPORT_PACE:
        out->member = reader_uvarint(r);
        out->serial = reader_uvarint(r);
        out->window = read_u32(r);
        out->limit = read_u32(r);
        out->allowance = read_u32(r);
        out->stalled = read_bool(r);
        break;
    case REPORT_RETURN:
        out->member = reader_uvarint(r);
        out->epoch = read_u32(r);
        out->number = reader_uvarint(r);
        break;
    case REPORT_TIMED_OUT:
        out->member = reader_uvarint(r);
        out->job = reader_uvarint(r);
        out->number = reader_uvarint(r);
        out->excused = read_bool(r);
        break;
    case REPORT_FAILED:
        out->member = reader_uvarint(r);
        out->job = reader_uvarint(r);
        out->number = reader_uvarint(r);
        read_failure(r, &out->failure);
        break;
    case REPORT_RIGHTS:
    case REPORT_EXTENDED:
        break;
    }
}

struct bytes command_report_skip(struct reader *r)
{
    const uint8_t *start = r->p;
    struct command_report report;
    command_report_take(r, &report);
    return bytes_of(start, r->failed ? 0 : (size_t)(r->p - start));
}

void command_sent_put(struct buf *out, const struct command_sent *sent)
{
    buf_add_uvarint(out, sent->member);
    buf_add_uvarint(out, sent->number);
}

bool command_sent_next(struct reader *r, struct command_sent *out)
{
    *out = (struct command_sent){0};
    if (r->failed || reader_left(r) == 0) {
        return false;
    }
    out->member = reader_uvarint(r);
    out->number = reader_uvarint(r);
    return !r->failed;
}

struct bytes command_sent_take(struct reader *r)
{
    struct bytes list = reader_bytes(r, reader_left(r));
    struct reader elements = reader_of(list);
    struct command_sent sent;
    while (command_sent_next(&elements, &sent)) {
    }
    r->failed |= elements.failed;
    return list;
}
