#include "common/object/write_outage.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/object/object_writer.h"
#include "common/object/policy.h"
#include "common/object/write_quorum.h"
#include "common/thread/lock_guard.h"

/* Nodes that restart, or return one after the other, get this long before a
 * code is chosen for the others. */
#define STEADY_MS 1000

/* A call to a node that is known to be unreachable fails at once. A node whose
 * probe takes longer therefore counts as up, and the next put decides. */
#define PROBE_MS        100
#define PROBE_PERIOD_MS 200

/* After this long without a probe, the nodes may have returned and failed
 * again, so writes wait for them again. */
#define FORGET_MS 600000

struct node_list {
    uint32_t ids[PLACEMENT_WIDTH_MAX];
    uint32_t n;
};

/* ------------------------------------------------------------------- probes */

struct probes {
    struct block_op ops[PLACEMENT_WIDTH_MAX];
    uint32_t n_running;
};

static void probe_done(struct block_op *op)
{
    struct probes *probes = op->context;

    assert(probes->n_running > 0);
    probes->n_running--;
    op->context = NULL;
}

/* Keep those of the nodes that are unreachable. */
static void probe(struct block_io *io, struct node_list *nodes)
{
    struct block_queue *queue = io->queue(io);
    int64_t until_ms = clock_mono_ms() + PROBE_MS;
    uint32_t n = queue != NULL ? nodes->n : 0;
    struct probes probes = { .n_running = n };
    struct block_op *ops = probes.ops;

    for (uint32_t i = 0; i < n; i++) {
        ops[i] = (struct block_op){ .type = BLOCK_SYNC,
                                    .node = nodes->ids[i],
                                    .deadline_ms = until_ms + RETRY_MS_MAX,
                                    .done = probe_done,
                                    .context = &probes };
        io->start(io, queue, &ops[i]);
    }
    while (probes.n_running > 0 && clock_mono_ms() < until_ms) {
        (void)io->wait(io, queue, until_ms);
    }
    for (uint32_t i = 0; i < n; i++) {
        if (ops[i].context != NULL) {
            io->cancel(io, &ops[i]);
        }
    }
    while (probes.n_running > 0) {
        (void)io->wait(io, queue, clock_mono_ms() + RETRY_MS_MAX);
    }
    nodes->n = 0;
    for (uint32_t i = 0; i < n; i++) {
        assert(ops[i].context == NULL); /* it has completed */
        if (ops[i].rc == -EHOSTUNREACH) {
            nodes->ids[nodes->n++] = ops[i].node;
        }
    }
}

/* The object's list in the newest placement. */
static struct node_list list_of(struct objio *objio, const struct object_id *id)
{
    struct placement *placement = objio_take_place(objio).placement;
    struct node_list list = { .n = placement_n_listed(placement, id) };

    memcpy(list.ids, placement_nodes(placement, id), list.n * sizeof *list.ids);
    placement_unref(placement);
    return list;
}

static uint32_t count_up(struct objio *objio,
                         const struct object_id *id,
                         const uint32_t *down,
                         uint32_t n_down)
{
    const struct node_list list = list_of(objio, id);
    uint32_t n_up = list.n;

    for (uint32_t i = 0; i < list.n; i++) {
        for (uint32_t j = 0; j < n_down; j++) {
            n_up -= list.ids[i] == down[j];
        }
    }
    return n_up;
}

/* --------------------------------------------------------------- the record */

static struct write_outage *outage_of(struct objio *objio, uint32_t disk_class)
{
    assert(disk_class < DISK_CLASSES);
    return &objio->outages[disk_class];
}

static void update_locked(struct objio *objio,
                          struct write_outage *outage,
                          const struct node_list *down)
{
    uint32_t n_up = count_up(objio, &outage->id, down->ids, down->n);

    memcpy(outage->down, down->ids, down->n * sizeof *down->ids);
    outage->n_down = down->n;
    outage->probed_ms = clock_mono_ms();
    if (n_up != outage->n_up) {
        outage->n_up = n_up;
        outage->changed_ms = outage->probed_ms;
    }
    if (n_up >= outage->n_needed) {
        outage->n_needed = 0;
    }
}

/* If a probe of the nodes that are down is due, make it the caller's. */
static bool take_probe(struct objio *objio,
                       struct write_outage *outage,
                       int64_t period_ms,
                       struct node_list *ret_down)
{
    int64_t now_ms = clock_mono_ms();

    LOCK_GUARD(&objio->outage_lock);
    if (now_ms - outage->probed_ms < period_ms) {
        return false;
    }
    outage->has_timed_out &= now_ms - outage->probed_ms < FORGET_MS;
    outage->probed_ms = now_ms;
    ret_down->n = outage->n_down;
    memcpy(ret_down->ids, outage->down, sizeof ret_down->ids);
    return true;
}

/* Check for nodes that have returned, unless that was done in the last
 * `period_ms`. Returns whether there is an outage. */
static bool refresh(struct objio *objio,
                    struct write_outage *outage,
                    int64_t period_ms)
{
    struct node_list down;

    if (outage->n_needed != 0 && take_probe(objio, outage, period_ms, &down)) {
        uint32_t n_probed = down.n;

        probe(objio->config.io, &down);
        LOCK_GUARD(&objio->outage_lock);
        /* Otherwise another thread has found more meanwhile. */
        if (outage->n_down == n_probed) {
            update_locked(objio, outage, &down);
        }
    }
    return outage->n_needed != 0;
}

static bool take_examination(struct objio *objio, struct write_outage *outage)
{
    int64_t now_ms = clock_mono_ms();

    LOCK_GUARD(&objio->outage_lock);
    if (outage->examined_ms != 0 &&
        now_ms - outage->examined_ms < PROBE_PERIOD_MS) {
        return false;
    }
    outage->examined_ms = now_ms;
    return true;
}

/* In a large cluster the lists differ, and the outage has the shortest. */
static void examine(const struct object_writer *writer,
                    struct write_outage *outage)
{
    struct objio *objio = writer->objio;
    struct node_list down = list_of(objio, &writer->id);
    uint32_t n_needed = write_quorum_get(writer);
    uint32_t n_up = down.n;

    probe(objio->config.io, &down);
    n_up -= down.n;
    LOCK_GUARD(&objio->outage_lock);
    if (n_up >= n_needed) {
        return;
    }
    if (outage->n_needed == 0) {
        outage->n_up = UINT32_MAX;
        outage->is_blocking = false;
        outage->has_timed_out = false;
    }
    outage->n_needed = MAX(outage->n_needed, n_needed);
    if (n_up <= outage->n_up) {
        outage->id = writer->id;
        update_locked(objio, outage, &down);
    }
}

/* ---------------------------------------------------------------- decisions */

static bool is_steady_locked(const struct write_outage *outage)
{
    return clock_mono_ms() - outage->changed_ms >= STEADY_MS;
}

static bool is_short_locked(const struct objio *objio,
                            const struct write_outage *outage,
                            const struct objio_policy *policy)
{
    return outage->n_needed != 0 &&
           outage->n_up < (objio->is_waived ? policy->k : policy->min_write);
}

/* Whether the outage leaves the writer's own list too few nodes. If so,
 * `*ret_can_switch` is whether the caller has another policy to turn to. */
static bool lacks_locked(const struct object_writer *writer,
                         const struct write_outage *outage,
                         bool *ret_can_switch)
{
    struct objio *objio = writer->objio;
    struct objio_policy narrow = writer->policy;

    if (!is_short_locked(objio, outage, &narrow) ||
        count_up(objio, &writer->id, outage->down, outage->n_down) >=
            write_quorum_get(writer)) {
        return false;
    }
    *ret_can_switch =
        narrow.is_spilled ||
        (objio->may_narrow && policy_narrow(&narrow, outage->n_up));
    return true;
}

static int decide(const struct object_writer *writer,
                  struct write_outage *outage,
                  bool has_timed_out)
{
    bool can_switch;

    LOCK_GUARD(&writer->objio->outage_lock);
    if (!lacks_locked(writer, outage, &can_switch)) {
        return 0;
    }
    outage->is_blocking = !can_switch;
    if (can_switch) {
        return is_steady_locked(outage) ? -ERR_TOO_WIDE : 0;
    }
    if (has_timed_out) {
        outage->has_timed_out = true;
        return 0;
    }
    return outage->has_timed_out && !writer->objio->config.is_hard
               ? -EHOSTUNREACH
               : 0;
}

void write_outage_allow_narrowing(struct objio *objio, bool is_allowed)
{
    objio->may_narrow = is_allowed;
}

void write_outage_fit(struct objio *objio, struct objio_policy *policy)
{
    struct write_outage *outage = outage_of(objio, policy->disk_class);

    if (objio->may_narrow && refresh(objio, outage, PROBE_PERIOD_MS)) {
        LOCK_GUARD(&objio->outage_lock);
        if (is_short_locked(objio, outage, policy) &&
            is_steady_locked(outage)) {
            (void)policy_narrow(policy, outage->n_up);
        }
    }
}

enum write_outage_effect write_outage_effect(struct objio *objio,
                                             const struct objio_policy *policy,
                                             struct errmsg *msg)
{
    struct write_outage *outage = outage_of(objio, policy->disk_class);
    char down[PLACEMENT_WIDTH_MAX * sizeof ",4294967295"] = ",none";
    char name[POLICY_TEXT_SIZE];
    struct objio_policy narrow = *policy;
    size_t length = 0;

    if (!refresh(objio, outage, PROBE_PERIOD_MS)) {
        return OUTAGE_NONE;
    }
    LOCK_GUARD(&objio->outage_lock);
    if (!is_short_locked(objio, outage, policy)) {
        return OUTAGE_NONE;
    }
    for (uint32_t i = 0; i < outage->n_down; i++) {
        length += (size_t)snprintf(down + length, sizeof down - length,
                                   ",%" PRIu32, outage->down[i]);
    }
    policy_print_full(policy_with_class(policy_pack(policy->k, policy->m),
                                        policy->disk_class),
                      name);
    errmsg_set(msg,
               "policy=%s needed=%" PRIu32 " reachable=%" PRIu32
               " unreachable_nodes=%s narrower_codes=%s",
               name, policy->min_write, outage->n_up, down + 1,
               objio->may_narrow ? "on" : "off");
    return objio->may_narrow && policy_narrow(&narrow, outage->n_up)
               ? OUTAGE_NARROWS
               : OUTAGE_BLOCKS;
}

size_t write_outage_list_awaited(struct objio *objio,
                                 uint32_t ret_nodes[PLACEMENT_WIDTH_MAX])
{
    LOCK_GUARD(&objio->outage_lock);
    for (uint32_t i = 0; i < DISK_CLASSES; i++) {
        const struct write_outage *outage = outage_of(objio, i);

        if (outage->n_needed != 0 && outage->is_blocking) {
            memcpy(ret_nodes, outage->down, sizeof outage->down);
            return outage->n_down;
        }
    }
    return 0;
}

int write_outage_check(const struct object_writer *writer)
{
    struct write_outage *outage =
        outage_of(writer->objio, object_id_class(&writer->id));
    int rc = refresh(writer->objio, outage, PROBE_PERIOD_MS)
                 ? decide(writer, outage, false)
                 : 0;

    /* No write fails because of an earlier probe alone. */
    if (rc == -EHOSTUNREACH) {
        rc = refresh(writer->objio, outage, 0) ? decide(writer, outage, false)
                                               : 0;
    }
    return rc;
}

int write_outage_examine(const struct object_writer *writer, bool has_timed_out)
{
    struct write_outage *outage =
        outage_of(writer->objio, object_id_class(&writer->id));

    (void)refresh(writer->objio, outage, PROBE_PERIOD_MS);
    if (take_examination(writer->objio, outage)) {
        examine(writer, outage);
    }
    return decide(writer, outage, has_timed_out);
}

bool write_outage_will_narrow(const struct object_writer *writer)
{
    struct write_outage *outage =
        outage_of(writer->objio, object_id_class(&writer->id));
    bool can_switch = false;

    LOCK_GUARD(&writer->objio->outage_lock);
    return lacks_locked(writer, outage, &can_switch) && can_switch;
}
