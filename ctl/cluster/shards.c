/* `gabion shards`: list the metadata shards, add some, and move slots between
 * them. The commands set a target, which the cluster reaches on its own.
 *
 * Errors, described in `msg`: -EINVAL an operand is invalid; -ENOMEM; those of
 * to_shard() and map_change_administer() */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/admin/map_change.h"
#include "cli/admin/newest_map.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cluster/calls/routes.h"
#include "cluster/map/cluster_slots.h"
#include "cluster/usage/slot_count.h"
#include "common/clock.h"
#include "common/config.h"
#include "ctl/status/slot_balance.h"

constexpr int POLL_NS = 200000000;

/* Without progress for this long, a waiting command says where to look. */
constexpr int HINT_MS = 60000;

/* What the administrator wants. */
struct target {
    size_t n_shards;
    bool is_automatic;               /* the cluster may change it later */
    uint8_t shards[METADATA_SLOTS];  /* by slot */
    uint64_t inodes[METADATA_SLOTS]; /* by slot */
};

static size_t count_slots(const struct cluster_map *map, size_t shard)
{
    size_t n = 0;

    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        n += map->slot_shard[slot] == shard;
    }
    return n;
}

/* Add the inodes of each slot to the zeroed `inodes`. */
static int count_inodes(const struct tree_call *call,
                        uint64_t inodes[METADATA_SLOTS],
                        struct errmsg *msg)
{
    int rc = 0;

    for (uint32_t i = 0; i < call->map->n_shards && rc == 0; i++) {
        if (count_slots(call->map, i) > 0) {
            rc = slot_count_add(TO_SHARD(call->rpc, call->map, i, msg),
                                call->map, i, inodes);
        }
    }
    return rc;
}

/* -------------------------------------------------------------------- list */

/* Print the shard's slots as in "0-31,40". */
static void print_ranges(const struct cluster_map *map,
                         size_t shard,
                         FILE *file)
{
    const char *separator = "";

    for (unsigned first = 0, end; first < METADATA_SLOTS; first = end) {
        for (end = first + 1; end < METADATA_SLOTS &&
                              map->slot_shard[end] == map->slot_shard[first];
             end++) {
        }
        if (map->slot_shard[first] != shard) {
            continue;
        }
        (void)fprintf(file, "%s%u", separator, first);
        if (end > first + 1) {
            (void)fprintf(file, "-%u", end - 1);
        }
        separator = ",";
    }
    (void)fputs(*separator != '\0' ? "\n" : "none\n", file);
}

/* Why the cluster moves no slots on its own, or NULL. */
static const char *why_manual(const struct cluster_map *map)
{
    if (map->manual_shards) {
        return "because of the setting manual_shards";
    }
    return map->has_manual_slots ? "until gabion shards rebalance" : nullptr;
}

static void print_list(const struct cluster_map *map,
                       const uint64_t *inodes,
                       FILE *file)
{
    (void)fprintf(file, "%-5s %12s %12s  %s\n", "shard", "inodes",
                  "largest slot", "slots");
    for (size_t shard = 0; shard < map->n_shards; shard++) {
        uint64_t sum = 0;
        uint64_t largest = 0;

        for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
            uint64_t n = map->slot_shard[slot] == shard ? inodes[slot] : 0;

            sum += n;
            largest = n > largest ? n : largest;
        }
        (void)fprintf(file, "%-5zu %12" PRIu64 " %12" PRIu64 "  ", shard, sum,
                      largest);
        print_ranges(map, shard, file);
    }
    slot_balance_print_moves(map, file);
    if (why_manual(map) != nullptr) {
        (void)fprintf(file, "automatic moves: off, %s\n", why_manual(map));
    }
}

static json_t *list_json(const struct cluster_map *map, const uint64_t *inodes)
{
    json_t *slots = json_array();

    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        json_append(&slots,
                    json_pack("{s:o, s:o, s:o}", "shard",
                              json_uint(map->slot_shard[slot]), "target",
                              json_uint(map->slot_target[slot]), "inodes",
                              json_uint(inodes[slot])));
    }
    return json_pack("{s:o, s:b, s:o, s:o}", "shards", json_uint(map->n_shards),
                     "automatic", why_manual(map) == nullptr, "slots_to_move",
                     json_uint(cluster_slots_count_pending(map)), "slots",
                     slots);
}

/* Print the slots and inodes of each shard, and what is yet to move. */
static int shards_list(const struct tree_call *call, struct errmsg *msg)
{
    uint64_t inodes[METADATA_SLOTS] = { 0 };
    int rc = count_inodes(call, inodes, msg);

    if (rc == 0 && call->json) {
        json_print(list_json(call->map, inodes), call->file);
    } else if (rc == 0) {
        print_list(call->map, inodes, call->file);
    }
    return rc;
}

/* -------------------------------------------------------------------- wait */

/* Whether a shard is still deleting the rows of slots that it has handed over.
 */
static bool is_purging(struct rpc_client *rpc, const struct cluster_map *map)
{
    bool is = false;

    for (uint32_t i = 0; i < map->n_shards && !is; i++) {
        Gabion__ShardStatsReply *stats;

        if (CALL_SHARD_STATS(TO_SHARD(rpc, map, i, nullptr), &stats,
                             .by_slot = false) == 0) {
            is = stats->moving != 0;
            gabion__shard_stats_reply__free_unpacked(stats, nullptr);
        }
    }
    return is;
}

/* Follow the map, to `version` at least, until no slot is to move. `file` gets
 * the progress; may be NULL. Errors: -ENOMEM */
static int await_moves(const struct tree_call *call,
                       uint64_t version,
                       FILE *file)
{
    struct cluster_map *map = cluster_map_ref(call->map);
    int64_t hint_ms = INT64_MAX;
    size_t n_printed = 0;
    size_t n;
    int rc;

    while ((rc = newest_map(call->rpc, &map)) == 0 &&
           ((n = cluster_slots_count_pending(map)) > 0 ||
            map->version < version || is_purging(call->rpc, map))) {
        if (file != nullptr && n != n_printed) {
            slot_balance_print_moves(map, file);
            n_printed = n;
            hint_ms = clock_mono_ms() + HINT_MS;
        } else if (file != nullptr && clock_mono_ms() >= hint_ms) {
            (void)fputs("still moving: a move needs a leader in both shards "
                        "and disk space at the target, see gabion status\n",
                        file);
            hint_ms = INT64_MAX;
        }
        (void)fflush(file);
        (void)nanosleep(&(struct timespec){ .tv_nsec = POLL_NS }, nullptr);
    }
    if (rc == 0 && file != nullptr) {
        (void)fprintf(file, "all slots are in place, in %zu shards.\n",
                      map->n_shards);
    }
    cluster_map_unref(map);
    return rc;
}

/* Wait until all slots have moved, and print the progress. */
static int shards_wait(const struct tree_call *call, struct errmsg *)
{
    bool json = call->json;
    int rc = await_moves(call, 0, json ? nullptr : call->file);

    if (rc == 0 && json) {
        json_print(json_pack("{s:i}", "slots_to_move", 0), call->file);
    }
    return rc;
}

/* ------------------------------------------------------------------ change */

static int plan_growth(const char *word,
                       struct target *target,
                       struct errmsg *msg)
{
    uint64_t n;

    if (config_parse_uint(word, 0, UINT64_MAX, &n) != 0) {
        errmsg_set(msg, "'%s' is not a number of shards", word);
        return -EINVAL;
    }
    if (n > SHARDS_MAX) {
        errmsg_set(msg,
                   "cannot grow to %" PRIu64
                   " shards: the limit is %u, because "
                   "object ids name their shard",
                   n, SHARDS_MAX);
        return -EINVAL;
    }
    if (n < target->n_shards) {
        errmsg_set(msg,
                   "cannot grow to %" PRIu64
                   " shards: the cluster has %zu, and "
                   "shards cannot be removed",
                   n, target->n_shards);
        return -EINVAL;
    }
    target->n_shards = n;
    return 0;
}

/* Assign slots such as "7" or "32-47" to the shard. */
static bool assign_range(char *range, uint8_t shard, struct target *target)
{
    const char *from = strsep(&range, "-");
    const char *to = range != nullptr ? range : from;
    uint64_t first;
    uint64_t last;

    if (config_parse_uint(from, 1, METADATA_SLOTS - 1, &first) != 0 ||
        config_parse_uint(to, first, METADATA_SLOTS - 1, &last) != 0) {
        return false;
    }
    memset(&target->shards[first], shard, last - first + 1);
    return true;
}

static int plan_move(const char *slots,
                     const char *word,
                     struct target *target,
                     struct errmsg *msg)
{
    bool is_valid = true;
    uint64_t shard;
    char *copy;

    if (config_parse_uint(word, 0, target->n_shards - 1, &shard) != 0) {
        errmsg_set(msg, "'%s' is not a shard: the cluster has shards 0 to %zu",
                   word, target->n_shards - 1);
        return -EINVAL;
    }
    copy = strdup(slots);
    if (copy == nullptr) {
        return -ENOMEM;
    }
    for (char *rest = copy; is_valid && rest != nullptr;) {
        is_valid = assign_range(strsep(&rest, ","), (uint8_t)shard, target);
    }
    free(copy);
    if (!is_valid) {
        errmsg_set(msg,
                   "'%s' is not a list of slots such as 7,32-47: slots 1 to %u "
                   "can move",
                   slots, METADATA_SLOTS - 1);
    }
    return is_valid ? 0 : -EINVAL;
}

/* `move` adds to the current target. The other commands replace it, and start
 * from the assignment that the move in progress leads to. */
static int plan(const struct tree_call *call,
                struct target *target,
                struct errmsg *msg)
{
    const struct cluster_map *map = call->map;
    const char *const *words = call->operands;
    int rc = 0;

    target->n_shards = map->n_shards;
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        bool is_moving =
            map->n_moves > 0 && slot_set_has(&map->moves[0].slots, slot);

        target->shards[slot] =
            (uint8_t)(tree_call_is(call, "move") ? map->slot_target[slot]
                      : is_moving                ? map->moves[0].to
                                                 : map->slot_shard[slot]);
    }
    if (tree_call_is(call, "grow")) {
        rc = plan_growth(words[0], target, msg);
    } else if (tree_call_is(call, "move")) {
        rc = plan_move(words[0], words[1], target, msg);
    }
    if (rc == 0 && !tree_call_is(call, "cancel")) {
        rc = count_inodes(call, target->inodes, msg);
    }
    target->is_automatic =
        tree_call_is(call, "grow") || tree_call_is(call, "rebalance");
    if (rc == 0 && target->is_automatic) {
        slot_balance_plan(target->inodes, target->n_shards, target->shards);
    }
    return rc;
}

static int submit(const struct tree_call *call,
                  struct target *target,
                  struct errmsg *msg)
{
    Gabion__SetShards body = GABION__SET_SHARDS__INIT;

    body.n_shards = (uint32_t)target->n_shards;
    body.automatic = target->is_automatic;
    body.slot_shard = (ProtobufCBinaryData){ METADATA_SLOTS, target->shards };
    return ADMINISTER(call->rpc, call->map, msg, SHARDS, .shards = &body);
}

/* The effect of a target. */
struct summary {
    size_t n_slots;    /* that move */
    uint64_t n_inodes; /* in those */
    uint64_t largest;  /* inodes of the largest shard afterwards */
    unsigned largest_slot;
    bool is_change; /* of the map */
};

static struct summary summarize(const struct cluster_map *map,
                                const struct target *target)
{
    uint64_t sums[SHARDS_MAX] = { 0 };
    struct summary summary = { .is_change = target->n_shards != map->n_shards };

    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        uint64_t *sum = &sums[target->shards[slot]];

        summary.is_change |= target->shards[slot] != map->slot_target[slot];
        *sum += target->inodes[slot];
        summary.largest = *sum > summary.largest ? *sum : summary.largest;
        if (target->inodes[slot] > target->inodes[summary.largest_slot]) {
            summary.largest_slot = slot;
        }
        if (target->shards[slot] != map->slot_shard[slot]) {
            summary.n_slots++;
            summary.n_inodes += target->inodes[slot];
        }
    }
    return summary;
}

static void print_summary(const struct tree_call *call,
                          const struct target *target,
                          const struct summary *summary)
{
    uint64_t n_largest = target->inodes[summary->largest_slot];
    FILE *file = call->file;

    if (tree_call_is(call, "cancel")) {
        (void)fputs("no further move will begin.\n", file);
        return;
    }
    (void)fprintf(file,
                  "%zu shards: %zu slots with %" PRIu64 " inodes %s. The "
                  "largest shard then has %" PRIu64 " inodes.\n",
                  target->n_shards, summary->n_slots, summary->n_inodes,
                  tree_call_has(call, "dry-run") ? "would move" : "move",
                  summary->largest);
    if (target->n_shards > 1 && n_largest > SLOT_BALANCE_EXCESS &&
        n_largest > summary->largest / 10 * 9) {
        (void)fprintf(file,
                      "Slot %u alone has %" PRIu64 ", and cannot be divided. "
                      "Copying its directories spreads them.\n",
                      summary->largest_slot, n_largest);
    }
}

/* Run grow, rebalance, move or cancel. Unless the arguments say otherwise, wait
 * until all slots have moved. */
static int shards_change(const struct tree_call *call, struct errmsg *msg)
{
    struct target target = { .n_shards = 0 };
    struct summary summary;
    int rc = plan(call, &target, msg);

    if (rc == 0 && !tree_call_has(call, "dry-run")) {
        rc = submit(call, &target, msg);
    }
    if (rc != 0) {
        return rc;
    }
    summary = summarize(call->map, &target);
    if (!call->json) {
        print_summary(call, &target, &summary);
    }
    if (!tree_call_has(call, "dry-run") && !tree_call_has(call, "no-wait")) {
        rc = await_moves(call, call->map->version + summary.is_change,
                         call->json ? nullptr : call->file);
    }
    if (rc == 0 && call->json) {
        json_print(json_pack("{s:o, s:o, s:o}", "shards",
                             json_uint(target.n_shards), "moved_slots",
                             json_uint(summary.n_slots), "moved_inodes",
                             json_uint(summary.n_inodes)),
                   call->file);
    }
    return rc;
}

/* clang-format off */
static const char help[] =
    "gabion shards [--json]\n"
    "gabion shards grow N [--dry-run] [--no-wait] [--json]\n"
    "gabion shards rebalance [--dry-run] [--no-wait] [--json]\n"
    "gabion shards move SLOTS SHARD [--dry-run] [--no-wait] [--json]\n"
    "gabion shards wait [--json]\n"
    "gabion shards cancel [--no-wait] [--json]\n"
    "\n"
    "Metadata is divided into 1024 slots, each served by one shard. Slots move while\n"
    "the cluster is in use, and the moves go on if this command or a node is stopped.\n"
    "\n"
    "The cluster also moves the slots of an overloaded shard on its own, unless the\n"
    "setting manual_shards is on. After move or cancel, it leaves all slots in place\n"
    "until the next rebalance or grow.\n"
    "\n"
    "Commands:\n"
    "  list       list the shards with their inodes and slots, which is the default\n"
    "  grow       add shards until there are N, at most 128, and rebalance. Shards\n"
    "             cannot be removed\n"
    "  rebalance  move slots until all shards have about equally many inodes\n"
    "  move       move the SLOTS, such as 7,32-47, to SHARD. Slot 0 cannot move\n"
    "  wait       show the progress until all slots have moved\n"
    "  cancel     begin no further moves. The one in progress is completed\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION
    "  --dry-run        only print what would move\n"
    "  --no-wait        return at once; the slots move in the background\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion shards grow 32 --cluster host1\n"
    "  gabion shards rebalance --dry-run --cluster host1\n";
/* clang-format on */

static const struct tree_command subcommands[] = {
    { "list", .run = shards_list },
    { "grow", .required = { "the number of shards" },
      .options = { "dry-run", "no-wait" }, .run = shards_change },
    { "rebalance", .options = { "dry-run", "no-wait" }, .run = shards_change },
    { "move",
      .required = { "the slots, such as 7,32-47",
                    "the shard to which the slots are to move" },
      .options = { "dry-run", "no-wait" }, .run = shards_change },
    { "wait", .run = shards_wait },
    { "cancel", .options = { "no-wait" }, .run = shards_change },
    { 0 },
};

const struct tree_group shards_group = {
    .name = "shards",
    .summary = "list the metadata shards, add some, or rebalance them",
    .help = help,
    .command = { .run = shards_list },
    .subcommands = subcommands,
};
