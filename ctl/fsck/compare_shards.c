#include "ctl/fsck/compare_shards.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "common/clock.h"
#include "proto/ino.h"
#include "proto/leader_call.h"
#include "proto/validate.h"

#define CALL_TIMEOUT_MS 10000
#define POLL_NS         20000000

struct comparison {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed */
    struct crossings *crossings;   /* owned */
    uint64_t listing;              /* number of the lists of this round */
    struct errmsg *msg;            /* borrowed */
};

static void pause_a_little(void)
{
    (void)nanosleep(&(struct timespec){ .tv_nsec = POLL_NS }, NULL);
}

/* Ask the shard's leader. Errors, told: -EHOSTUNREACH, -ENOMEM */
static int ask(const struct comparison *comparison,
               uint32_t shard,
               const char *method,
               const ProtobufCMessage *request,
               const ProtobufCMessageDescriptor *reply_type,
               ProtobufCMessage **ret_reply)
{
    struct leader_call call = { .rpc = comparison->rpc,
                                .map = comparison->map,
                                .shard = shard,
                                .method = method,
                                .request = request,
                                .reply_type = reply_type,
                                .deadline_ms =
                                    clock_mono_ms() + CALL_TIMEOUT_MS };
    int rc = leader_call_run(&call, ret_reply);

    if (rc != 0) {
        errmsg_set(comparison->msg, "shard %" PRIu32 ": %s", shard,
                   rc == -EHOSTUNREACH ? "no leader is reachable"
                                       : err_text(rc));
    }
    return rc;
}

/* Tell what the shard calls wrong. */
static int fail(const struct comparison *comparison,
                uint32_t shard,
                const ProtobufCMessage *reply)
{
    const char *detail;
    int error = leader_call_error(reply, &detail);

    errmsg_set(comparison->msg, "shard %" PRIu32 ": %s", shard,
               *detail != '\0' ? detail : err_text(error));
    return -EIO;
}

/* -------------------------------------------------------------------- lists */

/* Ask for the page after `after` of the shard's list, which begins it when
 * there is none. Errors: -EPROTO; those of ask() */
static int ask_list(const struct comparison *comparison,
                    uint32_t shard,
                    uint64_t after,
                    Gabion__ListCrossingsReply **ret_reply)
{
    Gabion__ListCrossingsRequest request = GABION__LIST_CROSSINGS_REQUEST__INIT;
    ProtobufCMessage *reply;
    struct errmsg why = { "" };
    int rc;

    request.cluster = comparison->map->id;
    request.shard = shard;
    request.listing = comparison->listing;
    request.after = after;
    rc = ask(comparison, shard, "/gabion.Meta/ListCrossings", &request.base,
             &gabion__list_crossings_reply__descriptor, &reply);
    if (rc != 0) {
        return rc;
    }
    *ret_reply = (Gabion__ListCrossingsReply *)reply;
    if (validate_crossings(*ret_reply, after, &why) != 0) {
        errmsg_set(comparison->msg, "shard %" PRIu32 ": invalid reply: %s",
                   shard, why.text);
        protobuf_c_message_free_unpacked(reply, NULL);
        return -EPROTO;
    }
    return 0;
}

/* Take over the page after `*after`, which goes on to the next one, 0 after the
 * last. Errors: -EAGAIN the list is not ready; -ESTALE it is lost, as the
 * shard has another leader; those of ask_list() and crossings_add() */
static int take_page(const struct comparison *comparison,
                     uint32_t shard,
                     uint64_t *after)
{
    Gabion__ListCrossingsReply *reply;
    int rc = ask_list(comparison, shard, *after, &reply);

    if (rc != 0) {
        return rc;
    }
    if (reply->error == ESTALE && *after != 0) {
        rc = -ESTALE;
    } else if (reply->error != 0) {
        rc = fail(comparison, shard, &reply->base);
    } else if (!reply->done) {
        rc = -EAGAIN;
    } else {
        *after = reply->next;
        rc = crossings_add(comparison->crossings, reply);
    }
    gabion__list_crossings_reply__free_unpacked(reply, NULL);
    return rc;
}

static int take_list(const struct comparison *comparison, uint32_t shard)
{
    uint64_t after = 0;
    int rc;

    do {
        rc = take_page(comparison, shard, &after);
        if (rc == -EAGAIN) {
            pause_a_little();
        }
    } while (rc == -EAGAIN || (rc == 0 && after != 0));
    if (rc == -EFBIG) {
        errmsg_set(comparison->msg,
                   "cannot compare more than %u cross-shard entries and inodes",
                   CROSSINGS_MAX);
    }
    return rc;
}

/* Have the shard begin with its list. What is wrong shows when it is taken. */
static int begin(const struct comparison *comparison, uint32_t shard)
{
    Gabion__ListCrossingsReply *reply;
    int rc = ask_list(comparison, shard, 0, &reply);

    if (rc == 0) {
        gabion__list_crossings_reply__free_unpacked(reply, NULL);
    }
    return rc;
}

/* All shards make their lists at the same time. When one is lost all are taken
 * again, as part of it may have been taken. */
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

/* Ask for an inode that its shard has not listed. */
static int take_inode(const struct comparison *comparison, uint64_t ino)
{
    uint32_t shard = comparison->map->slot_shard[ino_slot(ino)];
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    const Gabion__AttrReply *reply;
    ProtobufCMessage *message;
    int rc;

    request.cluster = comparison->map->id;
    request.shard = shard;
    request.ino = ino;
    rc = ask(comparison, shard, "/gabion.Meta/GetAttr", &request.base,
             &gabion__attr_reply__descriptor, &message);
    if (rc != 0) {
        return rc;
    }
    reply = (const Gabion__AttrReply *)message;
    if (reply->error == 0 && reply->attr != NULL && reply->attr->ino == ino) {
        rc = crossings_add_attr(comparison->crossings, reply->attr);
    } else if (reply->error != ENOENT) {
        rc = fail(comparison, shard, message);
    }
    protobuf_c_message_free_unpacked(message, NULL);
    return rc;
}

static int take_unlisted(struct comparison *comparison)
{
    uint64_t *inos = NULL;
    size_t n = 0;
    int rc = crossings_unlisted(comparison->crossings, &inos, &n);

    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = take_inode(comparison, inos[i]);
    }
    free(inos);
    return rc;
}

/* The lists of a round are begun after all of the one before have been taken.
 */
static int run_rounds(struct comparison *comparison)
{
    bool is_settled = false;
    int rc = 0;

    while (rc == 0 && !is_settled) {
        comparison->listing = (uint64_t)clock_real_ns();
        rc = take_lists(comparison);
        if (rc == 0) {
            rc = take_unlisted(comparison);
        }
        if (rc == 0) {
            rc = crossings_judge(comparison->crossings, &is_settled);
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
