#include "tests/sim/cluster/classes/accounts.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/audit/census.h"
#include "tests/sim/cluster/audit/claim.h"
#include "tests/sim/cluster/classes/mishaps.h"
#include "tests/sim/cluster/classes/pieces.h"
#include "tests/sim/cluster/disk/disk.h"

/* Files can be overwritten while this much of the space is unused, and at least
 * two objects (design/repair.md, "Cleaning"). */
constexpr int UNUSED_PERCENT = 15;
constexpr int UNUSED_MIN = 8 << 20;

/* With an eighth of the reserve, a node keeps this much for the logs of writes
 * into granted ranges, but at most as much as for those ranges. */
constexpr int LOGS_SIZE = 6 << 20;

/* The lines are within this part of the truth. */
constexpr int ERROR_PART = 50;

/* An idle cluster has at most this part of dead bytes after CLEAN_NS. Each node
 * may also waste parts of pages in the segment that it is still writing. */
constexpr int DEAD_PART = 10;
constexpr int64_t CLEAN_NS = 600 * SECOND;
constexpr int64_t WASTE_MAX = INT64_C(1) << 20;

/* For nodes that have returned to delete what became garbage meanwhile. */
constexpr int64_t CATCH_UP_NS = 10 * SECOND;

/* For a removed file to be freed, once no mount can have it open. */
constexpr int64_t RELEASE_NS = 30 * SECOND;

/* For a mount to use a node again that has returned. */
constexpr int64_t RETURN_NS = 6 * SECOND;

/* Uncommitted blocks that may stay until `orphan_after`. */
constexpr uint64_t ORPHANS_MAX = UINT64_C(2) << 20;

enum line {
    DATA,
    PARITY,
    NARROW,
    METADATA,
    SNAPSHOTS,
    TRASH,
    BOTH,
    BACKUP,
    REMOVED,
    DEAD,
    TOTAL,
    PREALLOCATED,
    N_LINES,
};

struct accounts {
    int64_t lines[N_LINES];
    bool is_estimate;
    int64_t used_min; /* on all disks, before and after the command */
    int64_t used_max;
};

/* Returns NULL if it holds, or else a new string that says why not. */
typedef char *condition(const struct accounts *accounts);

static const char *const keys[N_LINES] = {
    "data",
    "parity",
    "narrow",
    "metadata",
    "snapshots",
    "trash",
    "snapshots_and_trash",
    "backup",
    "removed",
    "dead",
    "total",
    "preallocated",
};

static struct layout layout;
static int64_t granted_metadata[NODES_MAX];

void accounts_init(struct layout new_layout)
{
    layout = new_layout;
}

static unsigned group_width(void)
{
    assert(layout.n_groups > 0 && sim_cluster.n_nodes >= layout.n_groups);
    return sim_cluster.n_nodes / layout.n_groups;
}

static int64_t sum_used(void)
{
    uint64_t size = 0;

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        size += disk_used(sim_cluster.nodes[i].disk);
    }
    return (int64_t)size;
}

/* The caller frees the text. */
static char *describe(const struct accounts *accounts)
{
    char *text;
    size_t size;
    FILE *file = open_memstream(&text, &size);

    (void)fputs("in KiB:", file);
    for (unsigned i = 0; i < N_LINES; i++) {
        if (accounts->lines[i] != 0) {
            (void)fprintf(file, " %s=%d", keys[i],
                          (int)(accounts->lines[i] >> 10));
        }
    }
    (void)fprintf(file, "; the disks hold %d, and above the reserve have",
                  (int)(accounts->used_max >> 10));
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        (void)fprintf(file, " %d",
                      (int)(disk_available(sim_cluster.nodes[i].disk) >> 10) -
                          (int)(layout.reserve >> 10));
    }
    (void)fclose(file);
    return text;
}

/* A census knows the shards from the last status. Faults are held. */
static struct sim_census *take_census(void)
{
    struct claim claim;

    while (!claim_fetch(&claim)) {
        thread_sleep(SECOND);
    }
    return sim_census_take();
}

/* For a failure: where the dead bytes may be. */
static char *describe_blocks(void)
{
    struct sim_census *census = take_census();
    uint64_t sizes[COUNTED_GARBAGE + 1] = {};
    uint64_t space = 0;

    for (size_t i = 0; i < census->n_objects; i++) {
        const struct counted *object = &census->objects[i];

        for (size_t j = 0; j < object->n_copies; j++) {
            sizes[object->state] += object->copies[j].size;
        }
    }
    sim_census_free(census);
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        space += copies_space(&sim_cluster.nodes[i]);
    }
    return sim_format("segments=%d objects=%d garbage=%d uncommitted=%d",
                      (int)(space >> 10), (int)(sizes[COUNTED_LIVE] >> 10),
                      (int)(sizes[COUNTED_GARBAGE] >> 10),
                      (int)(sizes[COUNTED_UNKNOWN] >> 10));
}

/* Returns false if the command has shown no accounts. */
static bool try_fetch(struct accounts *ret_accounts)
{
    int64_t before = sum_used();
    json_t *report = gabion_json(gabion_run(SETTLE_NS, "df --json"));
    const json_t *lines = json_object_get(report, "accounts");
    bool has_lines = lines != nullptr;
    char *text;

    for (unsigned i = 0; i < N_LINES; i++) {
        ret_accounts->lines[i] =
            json_integer_value(json_object_get(lines, keys[i]));
    }
    ret_accounts->is_estimate =
        !json_is_false(json_object_get(lines, "is_estimate"));
    ret_accounts->used_min = MIN(before, sum_used());
    ret_accounts->used_max = MAX(before, sum_used());
    json_decref(report);
    text = describe(ret_accounts);
    trace(TRACE_STEPS, "the accounts%s, %s",
          ret_accounts->is_estimate ? " (estimated)" : "", text);
    free(text);
    return has_lines;
}

/* Faults are held unless an estimate will do. */
static struct accounts fetch(bool may_estimate)
{
    int64_t end_ns = now_ns() + SETTLE_NS;
    struct accounts accounts;

    while (!try_fetch(&accounts) || (accounts.is_estimate && !may_estimate)) {
        if (now_ns() > end_ns) {
            sim_fail("df has no accounts", "or only an estimate");
        }
        thread_sleep(SECOND / 2);
    }
    return accounts;
}

/* ----------------------------------------------------------------- refusals */

struct refusal {
    enum need need;
    int64_t size;
    unsigned down;         /* the nodes that the writer may have avoided */
    struct accounts first; /* right after it */
};

/* The most that one node can have gained by what has stopped being kept since
 * the refusal. Narrow data is on few nodes. */
static int64_t count_released(const struct refusal *refusal,
                              const struct accounts *now)
{
    int64_t size = 0;

    for (unsigned i = NARROW; i < DEAD; i++) {
        size += MAX(refusal->first.lines[i] - now->lines[i], 0) /
                (i == NARROW ? 1 : group_width());
    }
    return size;
}

/* Whether the group would have taken the change, if no bytes were dead. That
 * does not depend on how far the cleaner has come since. The accounts do not
 * say which tier has the dead bytes, and only the cold one grants space. */
static bool has_room(const struct refusal *refusal,
                     const struct accounts *now,
                     unsigned group)
{
    unsigned width = group_width();
    unsigned nodes = ((1u << width) - 1) << group * width;
    unsigned n_up = (unsigned)__builtin_popcount(nodes & ~refusal->down);
    bool is_narrow = n_up < layout.min_write && !sim_cluster.is_strict;
    bool is_last = group == layout.n_groups - 1;
    int64_t gain = refusal->need == NEED_GRANT && layout.n_groups > 1
                       ? 0
                       : now->lines[DEAD] / sim_cluster.n_nodes;
    int64_t granted = is_last ? now->lines[PREALLOCATED] / width : 0;
    int64_t logs = MAX(LOGS_SIZE - (int64_t)layout.reserve / 8, 0);
    int64_t needed = refusal->size / (is_narrow ? 1 : layout.k) + granted +
                     MIN(granted, logs) + count_released(refusal, now);
    unsigned n_roomy = 0;

    for (unsigned i = group * width; i < (group + 1) * width; i++) {
        const struct disk *disk = sim_cluster.nodes[i].disk;
        int64_t room = (int64_t)disk_available(disk) - (int64_t)layout.reserve;
        int64_t space = room + (int64_t)copies_space(&sim_cluster.nodes[i]);

        n_roomy += room + gain - needed >
                   MAX(space * UNUSED_PERCENT / 100, UNUSED_MIN / layout.k);
    }
    if (refusal->need == NEED_GRANT) {
        return is_last && n_roomy == width;
    }
    /* The roomy ones may be those that were down. */
    return n_roomy >= MIN(layout.min_write + width - n_up, width);
}

static bool is_explained(const struct refusal *refusal,
                         const struct accounts *now)
{
    for (unsigned group = 0; group < layout.n_groups; group++) {
        if (has_room(refusal, now, group)) {
            return false;
        }
    }
    return true;
}

static void add_metadata(void *context, const struct file_info *info)
{
    *(uint64_t *)context += info->kind != FILE_SEGMENT ? info->allocated : 0;
}

static int64_t measure_metadata(const struct sim_node *node)
{
    uint64_t size = 0;

    files_list(node->machine, node->data, add_metadata, &size);
    return (int64_t)size;
}

void accounts_note_grant(void)
{
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        granted_metadata[i] = measure_metadata(&sim_cluster.nodes[i]);
    }
}

/* posix.md, "Holes and st_blocks": "other files' data cannot take their space.
 * Metadata on the same disk can, and so can narrow codes." Metadata excuses
 * nothing while the rest of the range and an eighth of the reserve cover it. */
static bool is_grant_excused(const struct refusal *refusal)
{
    int64_t slack =
        (int64_t)(layout.reserve / 8 + pieces_sum().unwritten / layout.k);
    unsigned n_up = 0;
    unsigned n_able = 0;

    for (unsigned i = sim_cluster.n_nodes - group_width();
         i < sim_cluster.n_nodes; i++) {
        n_up += (refusal->down & 1u << i) == 0;
        n_able += measure_metadata(&sim_cluster.nodes[i]) <
                  granted_metadata[i] + slack;
    }
    return n_able < group_width() || refusal->first.lines[NARROW] > 0 ||
           (n_up < layout.min_write && !sim_cluster.is_strict);
}

void accounts_check_refusal(enum need need, uint64_t size, int64_t begin_ns)
{
    struct refusal refusal = {
        .need = need,
        .size = (int64_t)size,
        .down = events_nodes(EVENT_NODE_DOWN, begin_ns - RETURN_NS, now_ns()),
    };
    char *blocks = nullptr;
    struct accounts now;

    trace(TRACE_STEPS, "a change of %d KiB is refused", (int)(size >> 10));
    if (mishaps_is_mute(1, true)) {
        sim_fail("ENOSPC while a shard is unreachable", "its move stalls");
    }
    refusal.first = fetch(true);
    mishaps_hold();
    now = refusal.first.is_estimate ? fetch(false) : refusal.first;
    if (need == NEED_GRANTED && !is_grant_excused(&refusal)) {
        sim_fail("preallocated range cannot be written", "%d KiB; %s",
                 (int)(size >> 10), describe(&now));
    }
    if (!is_explained(&refusal, &now)) {
        blocks = describe_blocks();
        thread_sleep(CATCH_UP_NS);
        now = fetch(false);
    }
    if (!is_explained(&refusal, &now)) {
        sim_fail(need == NEED_GRANT ? "fallocate fails in spite of room"
                                    : "ENOSPC although the live data fits",
                 "%d KiB with dead=%d %s; later, %s", (int)(size >> 10),
                 (int)(refusal.first.lines[DEAD] >> 10), blocks,
                 describe(&now));
    }
    free(blocks);
    report_count("full.refused_%s", need == NEED_BLOCKS  ? "write"
                                    : need == NEED_GRANT ? "grant"
                                                         : "granted_write");
    mishaps_release();
}

/* --------------------------------------------------------------------- sums */

/* Background jobs change the disks while the command runs, so repeat it. */
static void await(const char *check, int64_t limit_ns, condition *holds)
{
    int64_t end_ns = now_ns() + limit_ns;

    mishaps_hold();
    for (int64_t pause_ns = SECOND / 4;;
         pause_ns = MIN(2 * pause_ns, 30 * SECOND)) {
        struct accounts accounts = fetch(false);
        char *reason = holds(&accounts);

        if (reason == nullptr) {
            break;
        }
        if (now_ns() >= end_ns) {
            sim_fail(check, "%s; %s", reason, describe(&accounts));
        }
        free(reason);
        thread_sleep(MIN(pause_ns, end_ns - now_ns()));
    }
    mishaps_release();
}

static bool is_between(int64_t size, int64_t min, int64_t max)
{
    return size >= min - min / ERROR_PART && size <= max + max / ERROR_PART;
}

/* condition */
static char *adds_up(const struct accounts *accounts)
{
    int64_t sum = 0;

    for (unsigned i = 0; i < TOTAL; i++) {
        sum += accounts->lines[i];
    }
    return sum == accounts->lines[TOTAL] &&
                   is_between(sum, accounts->used_min, accounts->used_max)
               ? nullptr
               : sim_format("the lines have %d KiB", (int)(sum >> 10));
}

/* condition. A move may give each shard its own copy of clones, and small files
 * may be metadata. */
static char *agrees(const struct accounts *accounts)
{
    const struct piece_sums sums = pieces_sum();
    const int64_t *lines = accounts->lines;
    int64_t granted = (int64_t)sums.unwritten * group_width() / layout.k;

    if (!is_between(lines[DATA], (int64_t)sums.distinct,
                    (int64_t)sums.written)) {
        return sim_format("the files have %d KiB, or %d without sharing",
                          (int)(sums.distinct >> 10),
                          (int)(sums.written >> 10));
    }
    if (lines[SNAPSHOTS] + lines[BOTH] < (int64_t)sums.snapshot) {
        return sim_format("only the snapshot has %d KiB",
                          (int)(sums.snapshot >> 10));
    }
    return is_between(lines[PREALLOCATED], granted, granted)
               ? nullptr
               : sim_format("%d KiB are preallocated", (int)(granted >> 10));
}

void accounts_check_sums(void)
{
    await("accounts differ from the disks", 3 * SECOND, adds_up);
    await("accounts differ from the files", RELEASE_NS, agrees);
    report_count("full.accounts_checked");
}

/* condition */
static char *is_clean(const struct accounts *accounts)
{
    const int64_t *lines = accounts->lines;
    int64_t live = lines[TOTAL] - lines[METADATA] - lines[DEAD];

    return lines[DEAD] <= live / DEAD_PART + WASTE_MAX * sim_cluster.n_nodes
               ? nullptr
               : sim_format("%d KiB are live", (int)(live >> 10));
}

void accounts_await_clean(void)
{
    await("dead bytes stay", CLEAN_NS, is_clean);
}

/* condition */
static char *keeps_nothing(const struct accounts *accounts)
{
    for (unsigned i = SNAPSHOTS; i < DEAD; i++) {
        if (accounts->lines[i] != 0) {
            return sim_format("the line %s is not 0", keys[i]);
        }
    }
    return nullptr;
}

void accounts_await_release(void)
{
    await("old data stays", SETTLE_NS, keeps_nothing);
}

/* condition. A leader that was paused may store a stripe after the deletion. */
static char *lacks_orphans(const struct accounts *)
{
    struct sim_census *census = take_census();
    uint64_t size = 0;

    for (size_t i = 0; i < census->n_objects; i++) {
        const struct counted *object = &census->objects[i];

        for (size_t j = 0;
             object->state == COUNTED_UNKNOWN && j < object->n_copies; j++) {
            size += object->copies[j].size;
        }
    }
    sim_census_free(census);
    return size <= ORPHANS_MAX
               ? nullptr
               : sim_format("%d KiB are uncommitted", (int)(size >> 10));
}

void accounts_check_orphans(void)
{
    await("interrupted copies stay", RELEASE_NS, lacks_orphans);
    (void)gabion_require(SETTLE_NS, "config set orphan_after 10s");
}

/* condition */
static char *is_empty(const struct accounts *accounts)
{
    const int64_t *lines = accounts->lines;
    struct sim_census *census = sim_census_take();
    size_t n_blocks = census->copies.n;

    sim_census_free(census);
    return lines[TOTAL] == lines[METADATA] + lines[DEAD] &&
                   lines[PREALLOCATED] == 0 && n_blocks == 0
               ? nullptr
               : sim_format("there are no files, and %zu blocks", n_blocks);
}

void accounts_await_empty(void)
{
    await("space does not return", SETTLE_NS, is_empty);
}
