/* POST /cluster/confirm_time and /cluster/unfreeze. */
#include "admin/http/core/context.h"
#include "admin/http/core/job.h"
#include "admin/http/core/refusal.h"
#include "admin/http/operations/handlers.h"

static void applied(struct request *q, struct job *j)
{
    const struct submit *s = (struct submit *)j;
    if (s->status != 0) {
        request_unconfirmed(q);
    } else if (s->ignored && s->number == CLOCK_CONFIRM) {
        request_error(q, 409, "CONFLICT",
                      "no outage or clock jump awaits confirmation");
    } else {
        request_no_content(q);
    }
}

static void submit(struct request *q, enum clock_action action)
{
    if (!job_may_submit(q->http, 1, 0)) {
        request_refuse_change(q);
    } else {
        job_submit(
            q, &(struct command){.type = COMMAND_CLOCK, .clock.action = action},
            action, applied);
    }
}

void api_cluster_confirm_time(struct request *q)
{
    submit(q, CLOCK_CONFIRM);
}

void api_cluster_unfreeze(struct request *q)
{
    submit(q, CLOCK_UNFREEZE);
}
