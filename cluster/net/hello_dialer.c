#include "cluster/net/hello_dialer.h"

static void *begin(void *ctx, uint64_t node, uint32_t worker)
{
    const struct hello_origin *origin = ctx;
    struct hello_intro intro = {
        .from = origin->self->id,
        .to = node,
        .incarnation = atomic_load(origin->incarnation),
        .purpose = origin->purpose,
        .worker = worker,
    };
    return hello_dial(origin->self, &intro);
}

static int step(void *hello, struct buf *in, struct buf *out)
{
    return cluster_hello_step(hello, in, out);
}

static const char *why(const void *hello)
{
    enum hello_refusal refusal = hello_dial_refusal(hello);
    return refusal == HELLO_OK ? "the peer failed to prove the cluster secret"
                               : hello_refusal_text(refusal);
}

static void end(void *hello)
{
    cluster_hello_end(hello);
}

struct dialer_hello hello_for_dialer(struct hello_origin *origin)
{
    return (struct dialer_hello){
        .begin = begin, .step = step, .why = why, .end = end, .ctx = origin};
}
