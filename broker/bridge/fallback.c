#include "broker/bridge/fallback.h"

#include "broker/mqtt/reason.h"

#define VERIFY_ATTEMPTS 3U

bool fallback_on_refused(struct fallback *f, uint8_t reason)
{
    switch (reason) {
    case REASON_BAD_USER_OR_PASSWORD:
    case REASON_SERVER_UNAVAILABLE:
    case REASON_SERVER_BUSY:
    case REASON_BANNED:
    case REASON_CONNECTION_RATE_EXCEEDED:
        return false;
    case REASON_UNSUPPORTED_VERSION:
    case REASON_TOPIC_NAME_INVALID:
    case REASON_RETAIN_NOT_SUPPORTED:
    case REASON_QOS_NOT_SUPPORTED:
        break;
    default:
        f->is_doubtful = true;
        /* A broker may count each refusal in a CONNACK as a failed login. */
        if (f->is_verifying && reason == 0 && ++f->failures < VERIFY_ATTEMPTS) {
            return true;
        }
    }
    if (f->form == CONNECT_CLIENT) {
        return false;
    }
    f->form++;
    f->failures = 0;
    return true;
}

bool fallback_on_accepted(struct fallback *f)
{
    if (f->form > f->proven && f->is_doubtful && !f->is_verifying) {
        fallback_restart(f);
        f->is_verifying = true;
        return false;
    }
    *f = (struct fallback){.form = f->form, .proven = f->form};
    return true;
}

void fallback_restart(struct fallback *f)
{
    *f = (struct fallback){.proven = f->proven};
}
