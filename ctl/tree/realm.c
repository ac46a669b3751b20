#include "ctl/tree/realm.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "ctl/util/shard_call.h"
#include "ctl/util/shard_session.h"
#include "proto/services.pb-c.h"

/* ------------------------------------------------------------------ finding */

/* The first component of the path below `place->parent`. */
static ProtobufCBinaryData first_name(const struct realm_place *place)
{
    return (ProtobufCBinaryData){ strcspn(place->name, "/"),
                                  (uint8_t *)place->name };
}

static bool is_last(const struct realm_place *place)
{
    return strchr(place->name, '/') == NULL;
}

/* Continue below `place->ino`, which is the first component. */
static void descend(struct realm_place *place)
{
    place->name += first_name(place).len + 1;
    place->parent = place->ino;
    place->ino = 0;
}

/* Set `place->ino` to the inode of the first component, or to 0. */
static int look_up(struct rpc_client *rpc,
                   const struct cluster_map *map,
                   struct realm_place *place,
                   struct errmsg *msg)
{
    Gabion__LookupRequest request = GABION__LOOKUP_REQUEST__INIT;
    struct call_spec spec = {
        .shard = map->slot_shard[ino_slot(place->parent)],
        RPC_CALL(rpc_meta_lookup, &request),
    };
    ProtobufCMessage *reply = NULL;
    int rc;

    request.cluster = map->id;
    request.shard = spec.shard;
    request.parent = place->parent;
    request.name = first_name(place);
    place->ino = 0;
    rc = shard_call(rpc, map, &spec, &reply, msg);
    if (rc == 0) {
        const Gabion__Attr *attr = ((const Gabion__AttrReply *)reply)->attr;

        if (attr == NULL || !S_ISDIR(attr->mode)) {
            errmsg_set(msg, "'%.*s' in --path is not a directory",
                       (int)request.name.len, place->name);
            rc = -ENOTDIR;
        } else {
            place->ino = attr->ino;
        }
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return rc == -ENOENT ? 0 : rc;
}

static int check_names(const char *path, struct errmsg *msg)
{
    for (; path != NULL; path = strchr(path + 1, '/')) {
        if (strcspn(path + 1, "/") > NAME_LENGTH_MAX) {
            errmsg_set(msg, "a name in --path is longer than %u bytes",
                       NAME_LENGTH_MAX);
            return -ENAMETOOLONG;
        }
    }
    return 0;
}

int realm_find(struct rpc_client *rpc,
               const struct cluster_map *map,
               char *path,
               struct realm_place *ret_place,
               struct errmsg *msg)
{
    struct realm_place place = { .parent = FILESYSTEM_ROOT, .name = path + 1 };
    int rc = check_names(path, msg);

    while (rc == 0) {
        rc = look_up(rpc, map, &place, msg);
        if (place.ino == 0 || is_last(&place)) {
            break;
        }
        descend(&place);
    }
    if (rc != 0) {
        return rc;
    }
    if (place.ino != 0 && ino_realm(place.ino) == ino_realm(place.parent)) {
        errmsg_set(msg,
                   "%s exists, but is not a volume: run gabion volume convert "
                   "on it first",
                   path);
        return -EEXIST;
    }
    *ret_place = place;
    return 0;
}

/* ----------------------------------------------------------------- creating */

static int reserve_ino(struct shard_session *session,
                       uint64_t *ret_ino,
                       struct errmsg *msg)
{
    Gabion__ReserveInodes body = GABION__RESERVE_INODES__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.count = 1;
    op.body_case = GABION__OP__BODY_RESERVE_INODES;
    op.reserve_inodes = &body;
    return shard_session_submit(session, &op, ret_ino, msg);
}

/* Create the first component of `place`, in the slot of its parent, and set
 * `place->ino`. */
static int create(struct shard_session *session,
                  uint32_t realm,
                  const struct realm_owner *owner,
                  struct realm_place *place,
                  struct errmsg *msg)
{
    Gabion__Create body = GABION__CREATE__INIT;
    Gabion__Op op = GABION__OP__INIT;
    uint64_t ino;
    int rc = reserve_ino(session, &ino, msg);

    if (rc != 0) {
        return rc;
    }
    body.parent = place->parent;
    body.name = first_name(place);
    body.ino = ino_in_realm(
        ino_make(ino_slot(place->parent), ino_sequence(ino)), realm);
    body.mode = S_IFDIR | owner->mode;
    body.uid = owner->uid;
    body.gid = owner->gid;
    body.exclusive = true;
    op.body_case = GABION__OP__BODY_CREATE;
    op.create = &body;
    rc = shard_session_submit(session, &op, &ino, msg);
    if (rc == 0) {
        place->ino = body.ino;
    }
    return rc;
}

/* Like create(), in a session of its own. Sessions are opened at shard 0 first,
 * which assigns their number. */
static int create_in_session(struct shard_session first,
                             uint32_t realm,
                             const struct realm_owner *owner,
                             struct realm_place *place,
                             struct errmsg *msg)
{
    struct shard_session other = first;
    struct shard_session *session = &first;
    int rc = shard_session_open(&first, msg);

    other.shard = first.map->slot_shard[ino_slot(place->parent)];
    if (rc == 0 && other.shard != 0) {
        session = &other;
        other.number = first.number;
        rc = shard_session_open(&other, msg);
    }
    if (rc == 0) {
        rc = create(session, realm, owner, place, msg);
    }
    shard_session_close(&other);
    shard_session_close(&first);
    return rc;
}

/* Create the first component of `place` as an ordinary directory, unless that
 * has been done concurrently. */
static int create_ancestor(struct shard_session session,
                           struct realm_place *place,
                           struct errmsg *msg)
{
    static const struct realm_owner root = { .mode = 0755 };
    uint32_t realm = ino_realm(place->parent);
    int rc = create_in_session(session, realm, &root, place, msg);

    if (rc == -EEXIST && look_up(session.rpc, session.map, place, NULL) == 0 &&
        place->ino != 0 && ino_realm(place->ino) == realm) {
        return 0;
    }
    return rc;
}

int realm_create(struct rpc_client *rpc,
                 const struct cluster_map *map,
                 uint32_t realm,
                 const struct realm_owner *owner,
                 struct realm_place *place,
                 struct errmsg *msg)
{
    const struct shard_session session = { .rpc = rpc,
                                           .map = map,
                                           .purpose = "create the directory" };

    if (place->create != NULL) {
        return place->create(place, realm);
    }
    while (!is_last(place)) {
        int rc = create_ancestor(session, place, msg);

        if (rc != 0) {
            return rc;
        }
        descend(place);
    }
    return create_in_session(session, realm, owner, place, msg);
}

int realm_create_plain(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       const struct realm_owner *owner,
                       struct realm_place *place,
                       struct errmsg *msg)
{
    const struct shard_session session = { .rpc = rpc,
                                           .map = map,
                                           .purpose = "create the directory",
                                           .is_undo = true };

    return create_in_session(session, ino_realm(place->parent), owner, place,
                             msg);
}
