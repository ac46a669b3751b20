#include "ctl/tree/policy_batch.h"

#include <errno.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/object/policy.h"
#include "common/sorted.h"

/* op_queue.failed */
static int report(void *context, const void *subject, int rc)
{
    const struct policy_batch *batch = context;
    const struct policy_change *change = subject;

    if (rc != -ENOENT) {
        batch->refused(batch->context, change->ino, rc);
    }
    return 0;
}

DEFINE_ORDER(by_slot, struct policy_change, change, ino_slot(change->ino));

static int set_policy(struct policy_batch *batch,
                      struct op_queue *queue,
                      const struct policy_change *change)
{
    const struct objio_policy *usual = &batch->client->map->policy;
    const struct bulk_attr attr = { BULK_SET_POLICY, .policy = change->policy };
    const Gabion__Attr file = { .ino = change->ino,
                                .policy = change->former,
                                .reserved = change->reserved };
    int rc = bulk_grow_reservation(queue, &file, change->policy,
                                   policy_pack(usual->k, usual->m));

    if (rc == -ENOSPC || rc == -EPERM || rc == -ENOENT) {
        return report(batch, change, rc);
    }
    return rc != 0 ? rc : bulk_set_attr(queue, change->ino, attr);
}

int policy_batch_flush(struct policy_batch *batch)
{
    struct op_queue queue = { .failed = report, .context = batch };
    int rc;

    if (batch->n == 0) {
        return 0;
    }
    SORT(batch->changes, batch->n, by_slot);
    rc = light_client_begin(batch->client, &queue);
    for (size_t i = 0; rc == 0 && i < batch->n; i++) {
        const struct policy_change *change = &batch->changes[i];

        queue.subject = change;
        rc = batch->tier != GABION__TIER__TIER_NONE
                 ? bulk_move_to_tier(&queue, change->ino, batch->tier,
                                     clock_real_ns())
                 : set_policy(batch, &queue, change);
    }
    batch->n = 0;
    return light_client_end(batch->client, &queue, rc,
                            batch->tier != GABION__TIER__TIER_NONE
                                ? "request the move"
                                : "set the policy");
}

int policy_batch_add(struct policy_batch *batch,
                     uint64_t ino,
                     const Gabion__Attr *attr,
                     uint32_t policy)
{
    batch->changes[batch->n++] =
        (struct policy_change){ ino, policy, attr != nullptr ? attr->policy : 0,
                                attr != nullptr ? attr->reserved : 0 };
    return batch->n == POLICY_BATCH_MAX ? policy_batch_flush(batch) : 0;
}
