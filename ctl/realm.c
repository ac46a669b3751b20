#include "ctl/realm.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/log.h"
#include "ctl/util/shard_ask.h"
#include "proto/ino.h"

#define ROOT_INO UINT64_C(1)

/* ------------------------------------------------------------------ finding */

/* Find out where the name leads to, which ends at a '/'. */
static int look_up(struct rpc_client *rpc,
                   const struct cluster_map *map,
                   struct realm_place *place,
                   struct errmsg *msg)
{
    size_t length = strcspn(place->name, "/");
    Gabion__LookupRequest request = GABION__LOOKUP_REQUEST__INIT;
    struct shard_question question = {
        .shard = map->slot_shard[ino_slot(place->parent)],
        .method = "/gabion.Meta/Lookup",
        .request = &request.base,
        .reply_type = &gabion__attr_reply__descriptor,
    };
    char copy[NAME_LENGTH_MAX + 1];
    ProtobufCMessage *reply = NULL;
    int rc;

    if (length > NAME_LENGTH_MAX) {
        errmsg_set(msg, "a name in the path is too long");
        return -ENAMETOOLONG;
    }
    memcpy(copy, place->name, length);
    request.cluster = map->id;
    request.shard = question.shard;
    request.parent = place->parent;
    request.name = (ProtobufCBinaryData){ length, (uint8_t *)copy };
    place->ino = 0;
    rc = shard_ask(rpc, map, &question, &reply, msg);
    if (rc == 0) {
        const Gabion__Attr *attr = ((const Gabion__AttrReply *)reply)->attr;

        if (attr == NULL || !S_ISDIR(attr->mode)) {
            errmsg_set(msg, "%.*s is no directory", (int)length, copy);
            rc = -ENOTDIR;
        } else {
            place->ino = attr->ino;
        }
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return rc == -ENOENT ? 0 : rc;
}

int realm_find(struct rpc_client *rpc,
               const struct cluster_map *map,
               const char *path,
               struct realm_place *ret_place,
               struct errmsg *msg)
{
    struct realm_place place = { .ino = ROOT_INO };
    const char *rest = path;

    while (*rest != '\0') {
        int rc;

        if (place.ino == 0) {
            errmsg_set(msg, "there is no directory %.*s", (int)(rest - path),
                       path);
            return -ENOENT;
        }
        place.parent = place.ino;
        place.name = rest + 1;
        rc = look_up(rpc, map, &place, msg);
        if (rc != 0) {
            return rc;
        }
        rest += 1 + strcspn(place.name, "/");
    }
    if (place.ino != 0 && ino_realm(place.ino) == ino_realm(place.parent)) {
        errmsg_set(msg,
                   "%s is there, but was not made for a client: take a name "
                   "that is free, and move there what the client shall have",
                   path);
        return -EEXIST;
    }
    *ret_place = place;
    return 0;
}

/* ------------------------------------------------------------------- making */

/* A session of this program at one shard. */
struct maker {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed */
    uint32_t shard;
    uint64_t session;  /* 0: none yet */
    uint64_t sequence; /* of the last op */
};

/* Have the shard apply an op. `*ret_ino`: OpResult.ino. Errors: those of
 * shard_ask() and of the op, told in `msg` */
static int submit(struct maker *maker,
                  Gabion__Op *op,
                  uint64_t *ret_ino,
                  struct errmsg *msg)
{
    Gabion__SubmitRequest request = GABION__SUBMIT_REQUEST__INIT;
    struct shard_question question = {
        .shard = maker->shard,
        .method = "/gabion.Meta/Submit",
        .request = &request.base,
        .reply_type = &gabion__submit_reply__descriptor,
    };
    const Gabion__SubmitReply *reply;
    ProtobufCMessage *message = NULL;
    int rc;

    op->session = maker->session;
    op->sequence = ++maker->sequence;
    op->now_ns = clock_real_ns();
    request.cluster = maker->map->id;
    request.shard = maker->shard;
    request.op = &op;
    request.n_op = 1;
    rc = shard_ask(maker->rpc, maker->map, &question, &message, msg);
    if (rc != 0) {
        return rc;
    }
    reply = (const Gabion__SubmitReply *)message;
    rc = reply->n_result == 1 ? -reply->result[0]->error : -EPROTO;
    if (rc == 0) {
        *ret_ino = reply->result[0]->ino;
    } else {
        errmsg_set(msg, "the directory cannot be made: %s", err_text(rc));
    }
    protobuf_c_message_free_unpacked(message, NULL);
    return rc;
}

static int open_session(struct maker *maker, struct errmsg *msg)
{
    Gabion__OpenSession body;
    Gabion__Op op = GABION__OP__INIT;
    char host[] = "gabion";

    gabion__open_session__init(&body);
    body.host = host;
    op.body_case = GABION__OP__BODY_OPEN_SESSION;
    op.open_session = &body;
    return submit(maker, &op, &maker->session, msg);
}

/* It would end by itself, some seconds later. */
static void close_session(struct maker *maker)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
    Gabion__Op op = GABION__OP__INIT;
    struct errmsg msg;
    uint64_t ino;
    int rc;

    if (maker->session == 0) {
        return;
    }
    op.body_case = GABION__OP__BODY_CLOSE_SESSION;
    op.close_session = &body;
    rc = submit(maker, &op, &ino, &msg);
    if (rc != 0) {
        log_debug("session not closed error=%s", err_text(rc));
    }
}

static int reserve_ino(struct maker *maker,
                       uint64_t *ret_ino,
                       struct errmsg *msg)
{
    Gabion__ReserveInodes body = GABION__RESERVE_INODES__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.count = 1;
    op.body_case = GABION__OP__BODY_RESERVE_INODES;
    op.reserve_inodes = &body;
    return submit(maker, &op, ret_ino, msg);
}

static int create(struct maker *maker,
                  uint64_t ino,
                  const struct realm_place *place,
                  struct errmsg *msg)
{
    Gabion__Create body = GABION__CREATE__INIT;
    Gabion__Op op = GABION__OP__INIT;
    char *name = strdup(place->name);
    uint64_t none;
    int rc;

    if (name == NULL) {
        errmsg_set(msg, "out of memory");
        return -ENOMEM;
    }
    body.parent = place->parent;
    body.name = (ProtobufCBinaryData){ strlen(name), (uint8_t *)name };
    body.ino = ino;
    body.mode = S_IFDIR | 0755;
    body.exclusive = true;
    op.body_case = GABION__OP__BODY_CREATE;
    op.create = &body;
    rc = submit(maker, &op, &none, msg);
    free(name);
    return rc;
}

/* In the shard and slot of the parent. */
static int make(struct maker *maker,
                uint32_t realm,
                struct realm_place *place,
                struct errmsg *msg)
{
    uint64_t first;
    uint64_t ino;
    int rc = reserve_ino(maker, &first, msg);

    if (rc != 0) {
        return rc;
    }
    ino = ino_in_realm(ino_make(ino_slot(place->parent), ino_sequence(first)),
                       realm);
    rc = create(maker, ino, place, msg);
    if (rc == 0) {
        place->ino = ino;
    }
    return rc;
}

int realm_make(struct rpc_client *rpc,
               const struct cluster_map *map,
               uint32_t realm,
               struct realm_place *place,
               struct errmsg *msg)
{
    struct maker first = { .rpc = rpc, .map = map };
    struct maker there = { .rpc = rpc,
                           .map = map,
                           .shard = map->slot_shard[ino_slot(place->parent)] };
    struct maker *maker = there.shard == 0 ? &first : &there;
    int rc = open_session(&first, msg);

    if (rc == 0 && maker == &there) {
        there.session = first.session;
        rc = open_session(&there, msg);
    }
    if (rc == 0) {
        rc = make(maker, realm, place, msg);
    }
    if (maker == &there) {
        close_session(&there);
    }
    close_session(&first);
    return rc;
}
