/* What `gabion status` says of blocks: how many objects are being repaired, and
 * how much may still be lost. */
#include <inttypes.h>
#include <limits.h>

#include "ctl/status/status.h"
#include "ctl/util/size_text.h"

static bool has_blocks(const struct node_status *node)
{
    return node->up && !node->is_new;
}

/* The most of the first `n_homes` of one partition that do not answer, or have
 * lost all. */
static int count_down(const struct cluster_status *status, uint32_t n_homes)
{
    const struct cluster_map *map = status->map;
    const uint32_t *table = placement_table(map->placement);
    uint32_t width = placement_width(map->placement);
    int most = 0;

    for (uint32_t i = 0; i < PLACEMENT_PARTITIONS; i++) {
        int n = 0;

        for (uint32_t j = 0; j < width && j < n_homes; j++) {
            const struct cluster_node *node =
                cluster_map_node(map, table[i * width + j]);

            n += node == NULL || !has_blocks(&status->nodes[node - map->nodes]);
        }
        most = n > most ? n : most;
    }
    return most;
}

/* Nodes that blocks may be on. Those that are down are expected back; one that
 * was never there is not. */
static int count_usable(const struct cluster_status *status)
{
    const struct cluster_map *map = status->map;
    int n = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];

        n += !node->is_dead && !node->is_draining &&
             (node->incarnation != 0 || status->nodes[i].up);
    }
    return n;
}

static int smaller(int a, int b)
{
    return a < b ? a : b;
}

static int larger(int a, int b)
{
    return a > b ? a : b;
}

/* How much objects of a policy bear. */
static void add_policy(const struct cluster_status *status,
                       uint32_t k,
                       uint32_t m,
                       struct repair_status *repair)
{
    int n_absent = count_down(status, k + m);

    repair->n_absent = larger(repair->n_absent, n_absent);
    repair->n_wanting =
        larger(repair->n_wanting, (int)(k + m) - count_usable(status));
    repair->margin_max = smaller(repair->margin_max, (int)m);
    repair->margin = smaller(repair->margin, (int)m - n_absent);
}

/* The same of all objects that there are, and of those to come. */
static void add_policies(const struct cluster_status *status,
                         struct repair_status *repair)
{
    uint16_t used[EC_K_MAX + 1] = { 0 };

    used[status->map->policy.k] |= (uint16_t)(1u << status->map->policy.m);
    for (size_t i = 0; i < status->n_shards; i++) {
        const struct replica_status *leader = status->shards[i].leader;

        for (uint32_t k = 1; leader != NULL && k <= EC_K_MAX; k++) {
            used[k] |= leader->policies[k];
        }
    }
    for (uint32_t k = 1; k <= EC_K_MAX; k++) {
        for (uint32_t m = 0; m <= EC_M_MAX; m++) {
            if ((used[k] & 1u << m) != 0) {
                add_policy(status, k, m, repair);
            }
        }
    }
}

/* Replicas that the shard may lose and still have a majority. */
static int count_spare_replicas(const struct shard_status *shard)
{
    return (int)shard->n_up - (int)(shard->n_replicas / 2 + 1);
}

/* Those that can be repaired; nodes may say anything. */
static uint64_t without(uint64_t n, uint64_t n_lost)
{
    return n > n_lost ? n - n_lost : 0;
}

/* Take from `n_losable` what is not known to exist. Blocks that are merely
 * unverified are not reported as unreadable. */
static void discount_unverified(const struct cluster_status *status,
                                struct repair_status *repair)
{
    int known;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        repair->n_unverified += status->nodes[i].is_unverified;
    }
    known = repair->n_looking > 0
                ? 0
                : larger(repair->margin - (int)repair->n_unverified, 0);
    repair->n_losable = smaller(repair->n_losable, known);
}

struct repair_status status_repair(const struct cluster_status *status)
{
    uint64_t layout = cluster_map_layout(status->map);
    int n_down = count_down(status, status->map->n_homes);
    struct repair_status repair = {
        .margin = INT_MAX,
        .margin_max = INT_MAX,
        .n_losable = INT_MAX,
    };

    add_policies(status, &repair);
    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];
        const struct replica_status *leader = shard->leader;

        if (leader == NULL || leader->layout != layout) {
            repair.n_looking++;
        }
        if (leader != NULL && leader->n_repair > 0) {
            uint64_t left_s = leader->repair_objects_per_hour > 0
                                  ? without(leader->n_repair, leader->n_lost) *
                                            3600 /
                                            leader->repair_objects_per_hour +
                                        1
                                  : 0;

            /* Silent homes count as complete there. */
            repair.margin = smaller(repair.margin, leader->margin - n_down);
            repair.n_objects += leader->n_repair;
            repair.n_endangered += leader->n_endangered;
            repair.n_lost += leader->n_lost;
            repair.bytes_per_s += leader->repair_bytes_per_s;
            repair.left_s = left_s > repair.left_s ? left_s : repair.left_s;
        }
        if (leader != NULL) {
            repair.n_rewrite += leader->n_rewrite;
            repair.rewrite_bytes_per_s += leader->rewrite_bytes_per_s;
        }
        repair.n_losable =
            smaller(repair.n_losable, count_spare_replicas(shard));
    }
    repair.n_losable = smaller(repair.n_losable, repair.margin);
    discount_unverified(status, &repair);
    return repair;
}

/* ----------------------------------------------------------------- printing */

static void tell_time(const struct repair_status *repair,
                      struct errmsg *ret_text)
{
    uint64_t left_s = repair->left_s;

    if (repair->n_wanting > 0) {
        errmsg_set(ret_text, ", waits for %d more node%s", repair->n_wanting,
                   repair->n_wanting > 1 ? "s" : "");
    } else if (left_s >= 7200) {
        errmsg_set(ret_text, ", about %" PRIu64 " hours left", left_s / 3600);
    } else if (left_s >= 120) {
        errmsg_set(ret_text, ", about %" PRIu64 " minutes left", left_s / 60);
    } else if (left_s > 0) {
        errmsg_set(ret_text, ", about %" PRIu64 " seconds left", left_s);
    }
}

void status_tell_repair(const struct repair_status *repair,
                        struct errmsg *ret_text)
{
    uint64_t n = without(repair->n_objects, repair->n_lost);
    struct errmsg time = { "" };

    tell_time(repair, &time);
    errmsg_set(ret_text,
               "%" PRIu64 " object%s in repair, %" PRIu64 " endangered, %s/s%s",
               n, n > 1 ? "s" : "",
               without(repair->n_endangered, repair->n_lost),
               size_text(repair->bytes_per_s).text, time.text);
}

static void print_verdict(const struct repair_status *repair, FILE *file)
{
    if (repair->n_losable < 0) {
        (void)fputs("some data cannot be read now: too many nodes or blocks "
                    "are missing\n",
                    file);
    } else if (repair->n_losable == 0 &&
               repair->n_looking + repair->n_unverified > 0) {
        (void)fputs("redundancy is unverified: no node may be lost until the "
                    "blocks have been checked\n",
                    file);
    } else if (repair->n_losable == 0) {
        (void)fputs("no more node may be lost now\n", file);
    } else {
        (void)fprintf(file,
                      "%d more node%s may be lost now without losing data\n",
                      repair->n_losable, repair->n_losable > 1 ? "s" : "");
    }
}

static void print_unverified(const struct cluster_status *status, FILE *file)
{
    const char *separator = " ";

    (void)fprintf(file, "blocks: unverified since the start of node%s",
                  status->repair.n_unverified > 1 ? "s" : "");
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        if (status->nodes[i].is_unverified) {
            (void)fprintf(file, "%s%" PRIu32, separator, status->nodes[i].id);
            separator = ", ";
        }
    }
    (void)fputc('\n', file);
}

void status_print_repair(const struct cluster_status *status, FILE *file)
{
    const struct repair_status *repair = &status->repair;

    if (repair->n_looking > 0) {
        (void)fprintf(
            file,
            "blocks: %zu of %zu shards do not know yet where theirs are\n",
            repair->n_looking, status->n_shards);
    }
    if (repair->n_unverified > 0) {
        print_unverified(status, file);
    }
    if (repair->n_lost > 0) {
        (void)fprintf(file,
                      "blocks: %" PRIu64 " object%s lost too many: gabion fsck "
                      "names the files\n",
                      repair->n_lost, repair->n_lost > 1 ? "s have" : " has");
    }
    if (repair->n_objects > repair->n_lost) {
        struct errmsg text;

        status_tell_repair(repair, &text);
        (void)fprintf(file, "blocks: %s\n", text.text);
    } else if (repair->n_absent > 0) {
        struct errmsg time = { "" };

        tell_time(repair, &time);
        (void)fprintf(file,
                      "blocks: up to %d of each stripe on nodes that do not "
                      "answer%s\n",
                      repair->n_absent, time.text);
    } else if (repair->n_looking == 0 && repair->n_unverified == 0 &&
               repair->n_lost == 0) {
        (void)fputs("blocks: all at home\n", file);
    }
    if (repair->rewrite_bytes_per_s > 0) {
        (void)fprintf(file,
                      "space: %" PRIu64 " objects and files to be rewritten, "
                      "%s/s\n",
                      repair->n_rewrite,
                      size_text(repair->rewrite_bytes_per_s).text);
    }
    print_verdict(repair, file);
}

void status_print_repair_json(const struct repair_status *repair, FILE *file)
{
    (void)fprintf(
        file,
        "\"repair\":{\"objects\":%" PRIu64 ",\"endangered\":%" PRIu64
        ",\"lost\":%" PRIu64 ",\"bytes_per_s\":%" PRIu64 ",\"left_s\":%" PRIu64
        ",\"shards_looking\":%zu,\"absent\":%d,\"wanting_nodes\":%d"
        ",\"losable_nodes\":%d,\"unverified_nodes\":%zu}"
        ",\"rewrite\":{\"waiting\":%" PRIu64 ",\"bytes_per_s\":%" PRIu64 "}",
        repair->n_objects, repair->n_endangered, repair->n_lost,
        repair->bytes_per_s, repair->left_s, repair->n_looking,
        repair->n_absent, repair->n_wanting, repair->n_losable,
        repair->n_unverified, repair->n_rewrite, repair->rewrite_bytes_per_s);
}
