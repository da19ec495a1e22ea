/* Edits of a stored policy (share.h). From machine level 3 on, the value of a
 * COMMAND_SETTING for a policy may be an edit instead of words. Apply resolves
 * it against the stored words, so a pause and a concurrent change of the policy
 * cannot undo each other. Pure. */
#ifndef BROKER_MQTT_SHARE_EDIT_H
#define BROKER_MQTT_SHARE_EDIT_H

#include "base/bytes.h"

#include <stdbool.h>

/* Sets paused=true. */
#define SHARE_EDIT_PAUSE "!pause"
/* Removes `paused`, or sets it to false if a more general policy pauses. */
#define SHARE_EDIT_RESUME "!resume"
/* Followed by words, which replace the stored ones. `paused` stays as it is
 * unless they name it. */
#define SHARE_EDIT_SET "!set "

/* Appends the words that result from `edit`, which may be none. If the input is
 * in order of name, so is the result. False if `edit` is not an edit. */
bool share_edit_apply(struct buf *out, struct bytes edit, struct bytes stored,
                      bool inherits_pause);
/* Appends the stored words without `declared`, so that a later change of the
 * policy declares the group again. An inherited declaration is overridden. */
void share_edit_undeclare(struct buf *out, struct bytes stored,
                          bool inherits_declaration);

#endif
