#include "broker/state/stalls/observer.h"

#include "broker/state/model/machine_internal.h"

void machine_observe(struct machine *m, const struct machine_observer *observer)
{
    m->observer = observer;
}

bool observer_begin_message(struct machine *m,
                            const struct observed_message *message)
{
    struct observation *o = m->observation;
    if (o == NULL) {
        return true;
    }
    o->place.message++;
    return m->observer->begin(m->observer->ctx, o->place, o->command, message);
}

void observer_end_message(struct machine *m)
{
    if (m->observation != NULL) {
        m->observer->end(m->observer->ctx);
    }
}
