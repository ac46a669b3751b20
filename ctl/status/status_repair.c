/* The state of the blocks in `gabion status`: how many objects need repair, and
 * how many more failures the cluster tolerates. */
#include <inttypes.h>

#include "cluster/health/space_status.h"
#include "common/text/size_text.h"
#include "ctl/status/status.h"
#include "ctl/status/status_disks.h"
#include "ctl/status/status_nodes.h"

/* Subtract the lost objects. The counts come from peers and may disagree. */
static uint64_t without(uint64_t n, uint64_t n_lost)
{
    return n > n_lost ? n - n_lost : 0;
}

struct errmsg status_describe_obstacle(const struct repair_status *repair)
{
    struct errmsg text = { "" };

    switch (status_find_obstacle(repair)) {
    case OBSTACLE_TOO_FEW_NODES:
        errmsg_set(&text, "%d more node%s", repair->n_nodes_needed,
                   repair->n_nodes_needed > 1 ? "s" : "");
        break;
    case OBSTACLE_NODES_DOWN:
        errmsg_set(&text, "nodes that are down");
        break;
    case OBSTACLE_SPACE:
        errmsg_set(&text, "free space");
        break;
    case OBSTACLE_NONE:
        break;
    }
    return text;
}

static void describe_time_left(const struct repair_status *repair,
                               struct errmsg *ret_text)
{
    uint64_t left_s = repair->left_s;

    if (status_find_obstacle(repair) != OBSTACLE_NONE) {
        errmsg_set(ret_text, ", waiting for %s",
                   status_describe_obstacle(repair).text);
    } else if (left_s >= 7200) {
        errmsg_set(ret_text, ", about %" PRIu64 " hours left", left_s / 3600);
    } else if (left_s >= 120) {
        errmsg_set(ret_text, ", about %" PRIu64 " minutes left", left_s / 60);
    } else if (left_s > 0) {
        errmsg_set(ret_text, ", about %" PRIu64 " seconds left", left_s);
    }
}

void status_describe_repair(const struct repair_status *repair,
                            struct errmsg *ret_text)
{
    uint64_t n = without(repair->n_objects, repair->n_lost);
    struct errmsg time = { "" };

    describe_time_left(repair, &time);
    errmsg_set(ret_text,
               "%" PRIu64 " object%s to repair, %" PRIu64 " endangered, %s/s%s",
               n, n > 1 ? "s" : "",
               without(repair->n_endangered, repair->n_lost),
               size_text(repair->bytes_per_s).text, time.text);
}

static void print_redundancy(const struct cluster_status *status, FILE *file)
{
    const struct repair_status *repair = &status->repair;

    (void)fputs("redundancy: ", file);
    if (status->n_losable < 0) {
        (void)fputs(
            "none, some data may be unavailable: nodes, blocks, keys or "
            "metadata replicas are missing\n",
            file);
    } else if (status->n_losable == 0 &&
               repair->n_unchecked_shards + repair->n_unverified > 0) {
        (void)fputs(
            "unverified, no node may fail until the blocks have been checked\n",
            file);
    } else if (status_disks_is_mirrored(status)) {
        (void)fputs("either node may fail without data loss, but access "
                    "then pauses\n",
                    file);
    } else if (status->n_losable == 0) {
        (void)fputs("none, no further node may fail\n", file);
    } else {
        (void)fprintf(file, "%d more node%s may fail without data loss\n",
                      status->n_losable, status->n_losable > 1 ? "s" : "");
    }
}

static void print_unverified(const struct cluster_status *status, FILE *file)
{
    size_t n = 0;

    (void)fprintf(file, "blocks: unverified on node%s",
                  status->repair.n_unverified > 1 ? "s" : "");
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        if (status->nodes[i].is_unverified && n++ < STATUS_PROBLEMS_MAX) {
            (void)fprintf(file, "%s%" PRIu32, n > 1 ? ", " : " ",
                          status->nodes[i].id);
        }
    }
    if (n > STATUS_PROBLEMS_MAX) {
        (void)fprintf(file, " and %zu more", n - STATUS_PROBLEMS_MAX);
    }
    (void)fputc('\n', file);
}

void status_print_repair(const struct cluster_status *status, FILE *file)
{
    const struct repair_status *repair = &status->repair;

    if (repair->n_unchecked_shards > 0) {
        (void)fprintf(file,
                      "blocks: location check pending in %zu of %zu shards\n",
                      repair->n_unchecked_shards, status->n_shards);
    }
    if (repair->n_unverified > 0) {
        print_unverified(status, file);
    }
    if (repair->n_lost > 0) {
        (void)fprintf(file,
                      "blocks: %" PRIu64
                      " object%s lost: gabion fsck lists the affected files\n",
                      repair->n_lost, repair->n_lost > 1 ? "s" : "");
    }
    if (repair->n_objects > repair->n_lost) {
        struct errmsg text;

        status_describe_repair(repair, &text);
        (void)fprintf(file, "blocks: %s\n", text.text);
    } else if (repair->n_absent > 0) {
        struct errmsg time = { "" };

        if (repair->n_nodes_needed > 0) {
            describe_time_left(repair, &time);
        }
        (void)fprintf(file,
                      "blocks: up to %d per stripe on unavailable nodes%s\n",
                      repair->n_absent, time.text);
    } else if (repair->n_unchecked_shards == 0 && repair->n_unverified == 0 &&
               repair->n_lost == 0 && repair->n_damaged == 0) {
        (void)fputs("blocks: none missing or misplaced\n", file);
    }
    if (repair->n_narrow > 0) {
        (void)fprintf(file,
                      "narrow: %s in %" PRIu64
                      " object%s to convert to the code of the policy%s\n",
                      size_text(repair->narrow_size).text, repair->n_narrow,
                      repair->n_narrow == 1 ? "" : "s",
                      repair->n_absent > 0 || repair->n_nodes_needed > 0
                          ? ", once enough nodes are up"
                          : "");
    }
    if (repair->rewrite_bytes_per_s > 0) {
        (void)fprintf(file,
                      "compaction: %" PRIu64 " objects and files to rewrite, "
                      "%s/s\n",
                      repair->n_rewrite,
                      size_text(repair->rewrite_bytes_per_s).text);
    }
    print_redundancy(status, file);
}

void status_put_repair(const struct cluster_status *status, json_t **object)
{
    const struct repair_status *repair = &status->repair;
    json_t *state = json_object();
    json_t *rewrite = json_object();
    json_t *narrow = json_object();

    json_put(&state, "objects", json_uint(repair->n_objects));
    json_put(&state, "endangered", json_uint(repair->n_endangered));
    json_put(&state, "lost", json_uint(repair->n_lost));
    json_put(&state, "bytes_per_s", json_uint(repair->bytes_per_s));
    json_put(&state, "left_s", json_uint(repair->left_s));
    json_put(&state, "shards_looking", json_uint(repair->n_unchecked_shards));
    json_put(&state, "absent", json_integer(repair->n_absent));
    json_put(&state, "wanting_nodes", json_integer(repair->n_nodes_needed));
    json_put(&state, "losable_nodes", json_integer(status->n_losable));
    json_put(&state, "unverified_nodes", json_uint(repair->n_unverified));
    json_put(&state, "waiting_for",
             json_text(repair->n_objects > repair->n_lost
                           ? status_describe_obstacle(repair).text
                           : ""));
    json_put(&rewrite, "waiting", json_uint(repair->n_rewrite));
    json_put(&rewrite, "bytes_per_s", json_uint(repair->rewrite_bytes_per_s));
    json_put(&narrow, "objects", json_uint(repair->n_narrow));
    json_put(&narrow, "bytes", json_uint(repair->narrow_size));
    json_put(&narrow, "writes",
             json_boolean(status_space_get(status).data.is_narrow));
    json_put(object, "repair", state);
    json_put(object, "rewrite", rewrite);
    json_put(object, "narrow", narrow);
}
