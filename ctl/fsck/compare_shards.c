#include "ctl/fsck/compare_shards.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "cluster/calls/routes.h"
#include "cluster/meta/ino.h"
#include "cluster/validate/validate.h"
#include "common/clock.h"

constexpr int POLL_NS = 20000000;

struct comparison {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed */
    struct crossings *crossings;   /* owned */
    uint64_t listing;              /* number of the lists of this round */
    struct errmsg *msg;            /* borrowed */
};

/* -------------------------------------------------------------------- lists */

/* Request the page after `after` of the shard's list. The first request makes
 * the shard build the list. Errors: -EPROTO; those of to_shard() */
static int request_page(const struct comparison *comparison,
                        uint32_t shard,
                        uint64_t after,
                        Gabion__ListCrossingsReply **ret_reply)
{
    struct errmsg why = { "" };
    int rc = CALL_LIST_CROSSINGS(
        TO_SHARD(comparison->rpc, comparison->map, shard, comparison->msg),
        ret_reply, .listing = comparison->listing, .after = after);

    if (rc != 0) {
        return rc;
    }
    if (validate_crossings(*ret_reply, after, &why) != 0) {
        errmsg_set(comparison->msg, "shard %" PRIu32 ": invalid reply: %s",
                   shard, why.text);
        gabion__list_crossings_reply__free_unpacked(*ret_reply, nullptr);
        return -EPROTO;
    }
    return 0;
}

/* Add the page after `*after`, and advance `*after`, to 0 after the last page.
 * Errors: -EAGAIN the list is not ready; -ESTALE a change of leader has
 * discarded it; -EBUSY slots are moving; -EIO any other failure of the request;
 * those of crossings_add()
 */
static int take_page(const struct comparison *comparison,
                     uint32_t shard,
                     uint64_t *after)
{
    Gabion__ListCrossingsReply *reply;
    int rc = request_page(comparison, shard, *after, &reply);

    if (rc != 0) {
        return rc == -EBUSY || (rc == -ESTALE && *after != 0) ? rc : -EIO;
    }
    if (!reply->done) {
        rc = -EAGAIN;
    } else {
        *after = reply->next;
        rc = crossings_add(comparison->crossings, reply);
    }
    gabion__list_crossings_reply__free_unpacked(reply, nullptr);
    return rc;
}

static int take_list(const struct comparison *comparison, uint32_t shard)
{
    uint64_t after = 0;
    int rc;

    do {
        rc = take_page(comparison, shard, &after);
        if (rc == -EAGAIN) {
            (void)nanosleep(&(struct timespec){ .tv_nsec = POLL_NS }, nullptr);
        }
    } while (rc == -EAGAIN || (rc == 0 && after != 0));
    if (rc == -EFBIG) {
        errmsg_set(comparison->msg,
                   "cannot compare more than %u cross-shard entries and inodes",
                   CROSSINGS_MAX);
    }
    return rc;
}

/* Make the shard start building its list. Errors that the shard returns are
 * left for take_list() to report. */
static int begin(const struct comparison *comparison, uint32_t shard)
{
    Gabion__ListCrossingsReply *reply;
    int rc = request_page(comparison, shard, 0, &reply);

    if (rc == 0) {
        gabion__list_crossings_reply__free_unpacked(reply, nullptr);
    }
    return rc == -EHOSTUNREACH ? rc : 0;
}

/* All shards build their lists concurrently. If one list is discarded the round
 * restarts, because part of that list may have been added. */
static int take_lists(const struct comparison *comparison)
{
    uint32_t n = (uint32_t)comparison->map->n_shards;
    int rc;

    do {
        rc = 0;
        crossings_begin(comparison->crossings);
        for (uint32_t i = 0; i < n && rc == 0; i++) {
            rc = begin(comparison, i);
        }
        for (uint32_t i = 0; i < n && rc == 0; i++) {
            rc = take_list(comparison, i);
        }
    } while (rc == -ESTALE);
    return rc;
}

/* ------------------------------------------------------------------- rounds */

/* Query an inode that its shard has not listed. */
static int take_inode(const struct comparison *comparison, uint64_t ino)
{
    uint32_t shard = comparison->map->slot_shard[ino_slot(ino)];
    Gabion__AttrReply *reply;
    int rc = CALL_GET_ATTR(
        TO_SHARD(comparison->rpc, comparison->map, shard, comparison->msg),
        &reply, .ino = ino);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    if (reply->attr != nullptr && reply->attr->ino == ino) {
        rc = crossings_add_attr(comparison->crossings, reply->attr);
    } else {
        errmsg_set(comparison->msg,
                   "shard %" PRIu32 ": invalid reply for inode %" PRIu64, shard,
                   ino);
        rc = -EPROTO;
    }
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return rc;
}

static int take_unlisted(struct comparison *comparison)
{
    uint64_t *inos = nullptr;
    size_t n = 0;
    int rc = crossings_unlisted(comparison->crossings, &inos, &n);

    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = take_inode(comparison, inos[i]);
    }
    free(inos);
    return rc;
}

/* A round starts only after all lists of the previous one have been fetched.
 */
static int run_rounds(struct comparison *comparison)
{
    bool is_final = false;
    int rc = 0;

    while (rc == 0 && !is_final) {
        comparison->listing = (uint64_t)clock_real_ns();
        rc = take_lists(comparison);
        if (rc == 0) {
            rc = take_unlisted(comparison);
        }
        if (rc == 0) {
            rc = crossings_end_round(comparison->crossings, &is_final);
        }
    }
    return rc;
}

int compare_shards(struct rpc_client *rpc,
                   const struct cluster_map *map,
                   struct crossings **ret_crossings,
                   struct errmsg *msg)
{
    struct comparison comparison = { .rpc = rpc, .map = map, .msg = msg };
    int rc = crossings_new(&comparison.crossings);

    if (rc == 0) {
        rc = run_rounds(&comparison);
    }
    if (rc != 0) {
        crossings_free(comparison.crossings);
        if (rc == -ENOMEM) {
            errmsg_set(msg, "%s", err_text(rc));
        }
        return rc;
    }
    *ret_crossings = comparison.crossings;
    return 0;
}
