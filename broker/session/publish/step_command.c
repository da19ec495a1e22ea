#include "broker/session/step.h"

#include "broker/state/ground/digest.h"

#include <assert.h>

void step_describe(struct command *c, const struct step *step,
                   struct delayed_owner user)
{
    assert(c->type == COMMAND_PUBLISH && !step_is_empty(step));
    c->type = COMMAND_STEP;
    if (step->set.action != JOB_SET_NONE) {
        /* A set recognizes repeats itself, so a key only labels the job. */
        c->publish.step = (struct command_step){
            .set = step->set, .owner = user.name, .api = user.api};
        return;
    }
    c->publish.step = (struct command_step){.job = step->job,
                                            .keeps_job = step->keeps_job,
                                            .cancel = step->cancel,
                                            .owner = user.name,
                                            .api = user.api,
                                            .needs_group = step->needs_group,
                                            .has_owner = true};
    if (step->key.len > 0) {
        c->publish.step.digest =
            digest_of(user, c->publish.message.topic, step->key);
    }
}
