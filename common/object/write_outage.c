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

/* Nodes that restart, or that return or fill up one after the other, get this
 * long before a code is chosen for the others. */
constexpr int STEADY_MS = 1000;

/* How long probes are waited for. A node whose probe takes longer keeps its
 * last state. A whole list gets less time, because a write has just tried it.
 */
constexpr int EXAMINE_MS = 100;
constexpr int PROBE_MS = 1000;

/* The pause between probes. It grows with the time that they take, since a
 * writer waits for them. Nodes may stay full for weeks. */
constexpr int PROBE_PERIOD_MS = 200;
constexpr int FULL_PERIOD_MS = 1000;
constexpr int PAUSE_FACTOR = 4;

/* A disk may refuse blocks although it reports free space. After a refusal,
 * such reports are ignored for this long. */
constexpr int REFUSED_MS = 3000;

/* After this long without a probe, the nodes may have returned and failed
 * again, so writes wait for them again. */
constexpr int FORGET_MS = 600000;

constexpr size_t NODES_TEXT_SIZE = PLACEMENT_WIDTH_MAX * sizeof ",4294967295";

/* ----------------------------------------------------------------- counting */

void write_outage_note(struct node_faults *faults, uint32_t index, int rc)
{
    uint32_t bit = 1u << index;

    if (rc == 0 || rc == -EHOSTUNREACH || rc == -ENOSPC) {
        faults->down = (faults->down & ~bit) | (rc == -EHOSTUNREACH ? bit : 0);
        faults->full = (faults->full & ~bit) | (rc == -ENOSPC ? bit : 0);
    }
}

static uint32_t count_takers(const struct outage_nodes *nodes)
{
    assert((nodes->faults.down & nodes->faults.full) == 0);
    return nodes->n - count_bits(nodes->faults.down | nodes->faults.full);
}

/* Take over the faults that `known` has for the nodes of the list. */
static void copy_faults(struct outage_nodes *list,
                        const struct outage_nodes *known)
{
    for (uint32_t i = 0; i < list->n; i++) {
        for (uint32_t j = 0; j < known->n; j++) {
            if (list->ids[i] != known->ids[j]) {
                continue;
            }
            if ((known->faults.down & 1u << j) != 0) {
                write_outage_note(&list->faults, i, -EHOSTUNREACH);
            } else if ((known->faults.full & 1u << j) != 0) {
                write_outage_note(&list->faults, i, -ENOSPC);
            }
        }
    }
}

/* The object's list in the newest placement, with the faults of `known`. */
static struct outage_nodes list_of(struct objio *objio,
                                   const struct object_id *id,
                                   const struct outage_nodes *known)
{
    struct placement *placement = objio_take_place(objio).placement;
    struct outage_nodes list = { .n = placement_n_listed(placement, id) };

    memcpy(list.ids, placement_nodes(placement, id), list.n * sizeof *list.ids);
    placement_unref(placement);
    copy_faults(&list, known);
    return list;
}

/* The fewest takers with which the writer, or a narrower one, succeeds. */
static uint32_t count_fewest(const struct object_writer *writer)
{
    uint32_t quorum = write_quorum_get(writer);
    bool may_narrow = writer->objio->may_narrow && !writer->objio->ignores_full;

    for (uint32_t n = 1; may_narrow && n < quorum; n++) {
        struct objio_policy narrow = writer->policy;

        if (policy_narrow(&narrow, n)) {
            return n;
        }
    }
    return quorum;
}

/* ------------------------------------------------------------------- probes */

struct probes {
    struct block_op ops[PLACEMENT_WIDTH_MAX];
    uint32_t running;
};

static void probe_done(struct block_op *op)
{
    struct probes *probes = op->context;
    uint32_t bit = 1u << (op - probes->ops);

    assert((probes->running & bit) != 0);
    probes->running &= ~bit;
}

/* Update the faults of the nodes in `mask` that reply or fail in time. */
static void probe(const struct objio *objio,
                  struct outage_nodes *nodes,
                  uint32_t mask,
                  int64_t until_ms)
{
    struct block_io *io = objio->config.io;
    struct block_queue *queue = io->queue(io);
    struct probes probes = { .running = queue != nullptr ? mask : 0 };
    struct block_op *ops = probes.ops;

    mask = probes.running;
    for (uint32_t i = 0; i < nodes->n; i++) {
        ops[i] = (struct block_op){ .type = BLOCK_ROOM,
                                    .node = nodes->ids[i],
                                    .deadline_ms = until_ms + RETRY_MS_MAX,
                                    .done = probe_done,
                                    .context = &probes };
        if ((mask & 1u << i) != 0) {
            io->start(io, queue, &ops[i]);
        }
    }
    while (probes.running != 0 && clock_mono_ms() < until_ms) {
        (void)io->wait(io, queue, until_ms);
    }
    for (uint32_t i = 0; i < nodes->n; i++) {
        if ((probes.running & 1u << i) != 0) {
            io->cancel(io, &ops[i]);
        } else if ((mask & 1u << i) != 0) {
            write_outage_note(&nodes->faults, i, ops[i].rc);
        }
    }
    while (probes.running != 0) {
        (void)io->wait(io, queue, clock_mono_ms() + RETRY_MS_MAX);
    }
    if (objio->ignores_full) {
        nodes->faults.full = 0;
    }
}

/* --------------------------------------------------------------- the record */

static struct write_outage *outage_of(struct objio *objio, uint32_t disk_class)
{
    assert(disk_class < DISK_CLASSES);
    return &objio->outages[disk_class];
}

/* `nodes` is the result of probes that began at `begin_ms`. */
static void update_locked(struct objio *objio,
                          struct write_outage *outage,
                          const struct outage_nodes *nodes,
                          int64_t begin_ms)
{
    const struct outage_nodes list = list_of(objio, &outage->id, nodes);
    uint32_t n_takers = count_takers(&list);
    int64_t now_ms = clock_mono_ms();

    outage->nodes = *nodes;
    outage->probe_ms =
        now_ms + MAX(nodes->faults.down != 0 ? PROBE_PERIOD_MS : FULL_PERIOD_MS,
                     PAUSE_FACTOR * MIN(now_ms - begin_ms, PROBE_MS));
    if (n_takers != outage->n_takers) {
        outage->n_takers = n_takers;
        outage->changed_ms = now_ms;
    }
    if (n_takers >= outage->n_needed) {
        outage->n_needed = 0;
    }
}

/* If a probe of the faulty nodes is due, make it the caller's. */
static bool take_probe(struct objio *objio,
                       struct write_outage *outage,
                       bool is_forced,
                       struct outage_nodes *ret_nodes)
{
    int64_t now_ms = clock_mono_ms();

    LOCK_GUARD(&objio->outage_lock);
    if (now_ms < outage->probe_ms && !is_forced) {
        return false;
    }
    outage->has_timed_out &= now_ms - outage->probe_ms < FORGET_MS;
    outage->probe_ms = now_ms + PROBE_MS;
    *ret_nodes = outage->nodes;
    return true;
}

/* Check for nodes that have recovered, if that is due or forced. Returns
 * whether there is an outage. */
static bool refresh(struct objio *objio,
                    struct write_outage *outage,
                    bool is_forced)
{
    struct outage_nodes old;

    if (outage->n_needed != 0 && take_probe(objio, outage, is_forced, &old)) {
        struct outage_nodes nodes = old;
        int64_t begin_ms = clock_mono_ms();

        probe(objio, &nodes, old.faults.down | old.faults.full,
              begin_ms + PROBE_MS);
        LOCK_GUARD(&objio->outage_lock);
        if (begin_ms < outage->refused_ms + REFUSED_MS) {
            nodes.faults.full |= old.faults.full & ~nodes.faults.down;
        }
        /* Otherwise another thread has found more meanwhile. */
        if (memcmp(&outage->nodes, &old, sizeof old) == 0) {
            update_locked(objio, outage, &nodes, begin_ms);
        }
    }
    return outage->n_needed != 0;
}

/* If the writer's list is due for an examination, make that the caller's. */
static bool take_examination(const struct object_writer *writer,
                             struct write_outage *outage,
                             struct outage_nodes *ret_list)
{
    const struct outage_nodes none = { .n = 0 };
    int64_t now_ms = clock_mono_ms();

    LOCK_GUARD(&writer->objio->outage_lock);
    if (outage->examined_ms != 0 &&
        now_ms - outage->examined_ms < PROBE_PERIOD_MS) {
        return false;
    }
    outage->examined_ms = now_ms;
    *ret_list = list_of(writer->objio, &writer->id,
                        outage->n_needed != 0 ? &outage->nodes : &none);
    return true;
}

/* In a large cluster the lists differ, and the outage has the shortest. `list`
 * has the faults that the outage knows of. */
static void examine(const struct object_writer *writer,
                    struct write_outage *outage,
                    struct outage_nodes *list,
                    struct node_faults seen)
{
    struct objio *objio = writer->objio;
    struct outage_nodes tried = { .n = writer->n_nodes, .faults = seen };
    uint32_t n_needed = write_quorum_get(writer);
    uint32_t n_before = count_takers(list);
    int64_t begin_ms = clock_mono_ms();

    memcpy(tried.ids, writer->nodes, tried.n * sizeof *tried.ids);
    copy_faults(list, &tried);
    probe(objio, list, bit_mask(list->n), begin_ms + EXAMINE_MS);
    tried.faults.down = 0;
    copy_faults(list, &tried); /* a refusal outranks a report of free space */
    LOCK_GUARD(&objio->outage_lock);
    if (outage->n_needed == 0) {
        outage->n_takers = UINT32_MAX;
        outage->is_blocking = false;
        outage->has_timed_out = false;
    }
    if (count_takers(list) >= n_needed) {
        return;
    }
    outage->n_needed = MAX(outage->n_needed, n_needed);
    if (MIN(count_takers(list), n_before) <= outage->n_takers) {
        outage->id = writer->id;
        outage->refused_ms = seen.full != 0 ? begin_ms : outage->refused_ms;
        update_locked(objio, outage, list, begin_ms);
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
           outage->n_takers <
               (objio->is_waived ? policy->k : policy->min_write);
}

enum shortage {
    SHORTAGE_NONE,     /* the writer's own list has enough takers */
    SHORTAGE_OF_WIDTH, /* the caller has another policy to turn to */
    SHORTAGE_OF_SPACE, /* free space would end it */
    SHORTAGE_OF_NODES, /* only the return of nodes would */
};

static enum shortage classify_locked(const struct object_writer *writer,
                                     const struct write_outage *outage)
{
    struct objio *objio = writer->objio;
    struct objio_policy narrow = writer->policy;

    if (!is_short_locked(objio, outage, &narrow)) {
        return SHORTAGE_NONE;
    }
    const struct outage_nodes list =
        list_of(objio, &writer->id, &outage->nodes);

    if (count_takers(&list) >= write_quorum_get(writer)) {
        return SHORTAGE_NONE;
    }
    if (narrow.is_spilled ||
        (objio->may_narrow && policy_narrow(&narrow, outage->n_takers))) {
        return SHORTAGE_OF_WIDTH;
    }
    return list.n - count_bits(list.faults.down) >= count_fewest(writer)
               ? SHORTAGE_OF_SPACE
               : SHORTAGE_OF_NODES;
}

/* Whether a hard writer that lacks space waits for unreachable nodes. It does
 * not if the others are enough to clean, and the full ones alone keep the
 * outage going. Those have room for reserved bytes. */
static bool awaits_nodes_locked(const struct object_writer *writer,
                                const struct write_outage *outage)
{
    const struct outage_nodes *nodes = &outage->nodes;

    return nodes->faults.down != 0 &&
           (writer->is_reserved ||
            nodes->n - count_bits(nodes->faults.down) < outage->n_needed ||
            nodes->n - count_bits(nodes->faults.full) >= outage->n_needed);
}

static int decide(const struct object_writer *writer,
                  struct write_outage *outage,
                  bool was_refused,
                  bool has_timed_out)
{
    bool is_soft = !writer->objio->config.is_hard;

    LOCK_GUARD(&writer->objio->outage_lock);
    switch (classify_locked(writer, outage)) {
    case SHORTAGE_NONE:
        return 0;
    case SHORTAGE_OF_WIDTH:
        outage->is_blocking = false;
        return is_steady_locked(outage) ? -ERR_TOO_WIDE : 0;
    case SHORTAGE_OF_SPACE:
        outage->is_blocking = !is_soft && awaits_nodes_locked(writer, outage);
        return !outage->is_blocking && was_refused &&
                       (has_timed_out || is_steady_locked(outage))
                   ? -ENOSPC
                   : 0;
    case SHORTAGE_OF_NODES:
        break;
    }
    outage->is_blocking = true;
    if (has_timed_out) {
        outage->has_timed_out = true;
        return 0;
    }
    return outage->has_timed_out && is_soft ? -EHOSTUNREACH : 0;
}

void write_outage_ignore_full(struct objio *objio)
{
    objio->ignores_full = true;
}

void write_outage_allow_narrowing(struct objio *objio, bool is_allowed)
{
    objio->may_narrow = is_allowed;
}

void write_outage_fit(struct objio *objio, struct objio_policy *policy)
{
    struct write_outage *outage = outage_of(objio, policy->disk_class);

    if (objio->may_narrow && refresh(objio, outage, false)) {
        LOCK_GUARD(&objio->outage_lock);
        if (is_short_locked(objio, outage, policy) &&
            is_steady_locked(outage)) {
            (void)policy_narrow(policy, outage->n_takers);
        }
    }
}

bool write_outage_has_full(struct objio *objio, uint32_t disk_class)
{
    const struct write_outage *outage = outage_of(objio, disk_class);

    LOCK_GUARD(&objio->outage_lock);
    return outage->n_needed != 0 && outage->nodes.faults.full != 0;
}

void write_outage_forget_full(struct objio *objio, uint32_t disk_class)
{
    struct write_outage *outage = outage_of(objio, disk_class);

    LOCK_GUARD(&objio->outage_lock);
    if (outage->n_needed != 0 && outage->nodes.faults.full != 0) {
        struct outage_nodes nodes = outage->nodes;

        nodes.faults.full = 0;
        update_locked(objio, outage, &nodes, clock_mono_ms());
    }
}

/* Returns the ids of the nodes in `mask`, within `text`. */
static const char *print_nodes(const struct outage_nodes *nodes,
                               uint32_t mask,
                               char text[NODES_TEXT_SIZE])
{
    size_t length = 0;

    for (uint32_t i = 0; i < nodes->n; i++) {
        if ((mask & 1u << i) != 0) {
            length += (size_t)snprintf(text + length, NODES_TEXT_SIZE - length,
                                       ",%" PRIu32, nodes->ids[i]);
        }
    }
    return length > 0 ? text + 1 : "none";
}

enum write_outage_effect write_outage_effect(struct objio *objio,
                                             const struct objio_policy *policy,
                                             struct errmsg *msg)
{
    struct write_outage *outage = outage_of(objio, policy->disk_class);
    const struct outage_nodes *nodes = &outage->nodes;
    char down[NODES_TEXT_SIZE];
    char full[NODES_TEXT_SIZE];
    char name[POLICY_TEXT_SIZE];
    struct objio_policy narrow = *policy;

    if (!refresh(objio, outage, false)) {
        return OUTAGE_NONE;
    }
    LOCK_GUARD(&objio->outage_lock);
    if (!is_short_locked(objio, outage, policy)) {
        return OUTAGE_NONE;
    }
    policy_print_full(policy_with_class(policy_pack(policy->k, policy->m),
                                        policy->disk_class),
                      name);
    errmsg_set(msg,
               "policy=%s needed=%" PRIu32 " reachable=%" PRIu32
               " unreachable_nodes=%s full_nodes=%s narrower_codes=%s",
               name, policy->min_write,
               outage->n_takers + count_bits(nodes->faults.full),
               print_nodes(nodes, nodes->faults.down, down),
               print_nodes(nodes, nodes->faults.full, full),
               objio->may_narrow ? "on" : "off");
    return objio->may_narrow && policy_narrow(&narrow, outage->n_takers)
               ? OUTAGE_NARROWS
               : OUTAGE_BLOCKS;
}

size_t write_outage_list_awaited(struct objio *objio,
                                 uint32_t ret_nodes[PLACEMENT_WIDTH_MAX])
{
    size_t n = 0;

    LOCK_GUARD(&objio->outage_lock);
    for (uint32_t i = 0; i < DISK_CLASSES && n == 0; i++) {
        const struct write_outage *outage = outage_of(objio, i);
        bool is_awaited = outage->n_needed != 0 && outage->is_blocking;

        for (uint32_t j = 0; is_awaited && j < outage->nodes.n; j++) {
            if ((outage->nodes.faults.down & 1u << j) != 0) {
                ret_nodes[n++] = outage->nodes.ids[j];
            }
        }
    }
    return n;
}

int write_outage_check(const struct object_writer *writer)
{
    struct write_outage *outage =
        outage_of(writer->objio, object_id_class(&writer->id));
    /* A full node has room for reserved bytes, so only their puts can tell. */
    int rc = !writer->is_reserved && refresh(writer->objio, outage, false)
                 ? decide(writer, outage, false, false)
                 : 0;

    /* No write fails because of an earlier probe alone. */
    if (rc == -EHOSTUNREACH) {
        rc = refresh(writer->objio, outage, true)
                 ? decide(writer, outage, false, false)
                 : 0;
    }
    return rc;
}

/* Whether a put has seen so many full nodes that it need not wait for the
 * unreachable ones. A node's job does not wait if free space would do. */
static bool is_refused(const struct object_writer *writer,
                       struct node_faults seen)
{
    uint32_t n_fewest = count_fewest(writer);
    uint32_t n = writer->n_nodes;

    if (writer->objio->ignores_full && n - count_bits(seen.down) >= n_fewest) {
        n -= count_bits(seen.down);
    }
    return seen.full != 0 && !writer->policy.is_spilled &&
           n - count_bits(seen.full) < n_fewest;
}

int write_outage_examine(const struct object_writer *writer,
                         struct node_faults seen,
                         bool has_timed_out)
{
    struct objio *objio = writer->objio;
    struct write_outage *outage =
        outage_of(objio, object_id_class(&writer->id));
    struct outage_nodes list;

    if (is_refused(writer, seen)) {
        return -ENOSPC;
    }
    if (objio->ignores_full) {
        seen.full = 0;
    }
    (void)refresh(objio, outage, false);
    if (take_examination(writer, outage, &list)) {
        examine(writer, outage, &list, seen);
    }
    return decide(writer, outage, seen.full != 0, has_timed_out);
}

bool write_outage_will_narrow(const struct object_writer *writer)
{
    struct write_outage *outage =
        outage_of(writer->objio, object_id_class(&writer->id));

    LOCK_GUARD(&writer->objio->outage_lock);
    return classify_locked(writer, outage) == SHORTAGE_OF_WIDTH;
}
