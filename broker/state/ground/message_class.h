/* What a message is to the rules for a lack of space: model/admission.h at the
 * limits of backlogs, and broker/replica/shortage.h when a node's disk or
 * memory runs out. Pure. */
#ifndef BROKER_STATE_GROUND_MESSAGE_CLASS_H
#define BROKER_STATE_GROUND_MESSAGE_CLASS_H

#include <stdbool.h>

enum message_class {
    CLASS_ORDINARY,
    CLASS_RESULT,      /* of a step that completes a job, which frees space */
    CLASS_PAYMENT,     /* of a step that cancels a time-out */
    CLASS_TIMEOUT,     /* a delayed message that is due */
    CLASS_ACCEPTED,    /* acknowledged earlier, such as a will */
    CLASS_BEST_EFFORT, /* at QoS 0, or an event: it cannot be refused */
};

/* For a message whose publisher waits for the answer. */
static inline enum message_class message_class_of(bool cancels_timeout,
                                                  bool completes_job)
{
    if (cancels_timeout) {
        return CLASS_PAYMENT;
    }
    return completes_job ? CLASS_RESULT : CLASS_ORDINARY;
}

#endif
