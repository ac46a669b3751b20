#include "storaged/access/authorize.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "proto/ino.h"
#include "proto/root_only.h"
#include "proto/session_number.h"
#include "proto/snapshot.pb-c.h"
#include "storaged/access/authorize_usage.h"

#define ROOT_INO 1u

/* Bits of SetAttr.valid. */
#define VALID_MODE 1u
#define VALID_UID  2u
#define VALID_GID  4u

/* ---------------------------------------------------------------- ownership */

static bool is_unconfined(const struct authorizer *authorizer)
{
    return authorizer->confines->path[0] == '\0';
}

static bool has_realm(const struct authorizer *authorizer, uint32_t realm)
{
    uint32_t own = ino_realm(authorizer->confines->root);

    return is_unconfined(authorizer) ||
           (own != 0 && cluster_map_is_within(authorizer->map, realm, own));
}

static int check_ino(const struct authorizer *authorizer,
                     uint64_t ino,
                     struct errmsg *why)
{
    if (has_realm(authorizer, ino_realm(ino))) {
        return 0;
    }
    errmsg_set(why, "inode %" PRIu64 " is not in %s", ino,
               authorizer->confines->path);
    return -EACCES;
}

static int check_inos(const struct authorizer *authorizer,
                      const uint64_t *inos,
                      size_t n,
                      struct errmsg *why)
{
    int rc = 0;

    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = check_ino(authorizer, inos[i], why);
    }
    return rc;
}

static int check_session(const struct authorizer *authorizer,
                         uint64_t session,
                         struct errmsg *why)
{
    if (session == 0 ||
        session_number_client(session) == authorizer->confines->number) {
        return 0;
    }
    errmsg_set(why, "session %" PRIx64 " belongs to another client", session);
    return -EACCES;
}

static int check_writer(const struct authorizer *authorizer, struct errmsg *why)
{
    if (!authorizer->confines->is_read_only) {
        return 0;
    }
    errmsg_set(why, "the client is read-only");
    return -EACCES;
}

/* The root's annotation holds secrets of the whole cluster. No entry refers to
 * the root, so it can only be reached by its number. */
static int check_annotation(uint64_t ino, struct errmsg *why)
{
    if (ino != ROOT_INO) {
        return 0;
    }
    errmsg_set(why, "a restricted client may not access the annotation of the "
                    "root directory");
    return -EACCES;
}

/* Check that the client may read the object or, with `is_new`, create it. A
 * malformed id is left for the service to reject. */
static int check_object(const struct authorizer *authorizer,
                        const ProtobufCBinaryData *bytes,
                        bool is_new,
                        struct errmsg *why)
{
    struct object_id id;

    if (bytes->len != OBJECT_ID_SIZE) {
        return 0;
    }
    object_id_decode(bytes->data, &id);
    if (!has_realm(authorizer, object_id_realm(&id))) {
        errmsg_set(why, "object %016" PRIx64 "%016" PRIx64 " is not in %s",
                   id.session, id.serial, authorizer->confines->path);
        return -EACCES;
    }
    return is_new ? check_session(authorizer, object_id_session(&id), why) : 0;
}

/* ---------------------------------------------------------------------- ops */

static uint32_t squash(const struct authorizer *authorizer, uint32_t owner)
{
    return root_only_squash(authorizer->confines->squash, owner);
}

/* A squashed client may not create setuid files. */
static uint32_t squash_mode(const struct authorizer *authorizer, uint32_t mode)
{
    return authorizer->confines->squash != GABION__SQUASH__SQUASH_NONE
               ? mode & ~(uint32_t)S_ISUID
               : mode;
}

static void squash_attr(const struct authorizer *authorizer,
                        Gabion__SetAttr *set)
{
    if ((set->valid & VALID_UID) != 0) {
        set->uid = squash(authorizer, set->uid);
    }
    if ((set->valid & VALID_GID) != 0) {
        set->gid = squash(authorizer, set->gid);
    }
    if ((set->valid & VALID_MODE) != 0) {
        set->mode = squash_mode(authorizer, set->mode);
    }
}

static bool is_root_only(const Gabion__Op *op)
{
    switch (op->body_case) {
    case GABION__OP__BODY_CREATE:
        return root_only_node(op->create->mode, op->create->rdev) ||
               (op->create->presets != NULL &&
                op->create->presets->annotation.len > 0);
    case GABION__OP__BODY_PUBLISH:
        return op->publish->properties != NULL &&
               op->publish->properties->annotation.len > 0;
    case GABION__OP__BODY_ANNOTATE:
        return op->annotate->annotation.len > 0 ||
               op->annotate->expected.len > 0;
    case GABION__OP__BODY_SET_XATTR:
        return root_only_xattr(op->set_xattr->name.data,
                               op->set_xattr->name.len);
    default:
        return false;
    }
}

/* Only administrators may create a realm. */
static int check_create(const struct authorizer *authorizer,
                        Gabion__Create *create,
                        struct errmsg *why)
{
    int rc = check_ino(authorizer, create->parent, why);

    if (rc == 0 && ino_realm(create->ino) != ino_realm(create->parent)) {
        errmsg_set(why, "only administrators may create client directories");
        rc = -EACCES;
    }
    create->uid = squash(authorizer, create->uid);
    create->gid = squash(authorizer, create->gid);
    create->mode = squash_mode(authorizer, create->mode);
    return rc;
}

static int check_commit(const struct authorizer *authorizer,
                        const Gabion__CommitWrites *commit,
                        struct errmsg *why)
{
    int rc = 0;

    for (size_t i = 0; i < commit->n_object && rc == 0; i++) {
        rc = check_object(authorizer, &commit->object[i]->id, true, why);
    }
    for (size_t i = 0; i < commit->n_file && rc == 0; i++) {
        rc = check_ino(authorizer, commit->file[i]->ino, why);
        if (commit->file[i]->set != NULL) {
            squash_attr(authorizer, commit->file[i]->set);
        }
    }
    return rc;
}

static int check_publish(const struct authorizer *authorizer,
                         const Gabion__Publish *publish,
                         struct errmsg *why)
{
    Gabion__FileProperties *properties = publish->properties;

    if (properties != NULL) {
        properties->uid = squash(authorizer, properties->uid);
        properties->gid = squash(authorizer, properties->gid);
        properties->mode = squash_mode(authorizer, properties->mode);
    }
    return publish->content != NULL
               ? check_commit(authorizer, publish->content, why)
               : 0;
}

/* Squash and check what an op of authorize_find_inos() has besides its inodes.
 */
static int check_details(const struct authorizer *authorizer,
                         const Gabion__Op *op,
                         struct errmsg *why)
{
    switch (op->body_case) {
    case GABION__OP__BODY_SET_ATTR:
        squash_attr(authorizer, op->set_attr);
        return 0;
    case GABION__OP__BODY_PUBLISH:
        return check_publish(authorizer, op->publish, why);
    case GABION__OP__BODY_ANNOTATE:
        if (op->annotate->set != NULL) {
            squash_attr(authorizer, op->annotate->set);
        }
        return check_annotation(op->annotate->ino, why);
    default:
        return 0;
    }
}

/* Inode numbers are finite, so a client gets one range at a time. */
static int check_reserve(const struct authorizer *authorizer,
                         const Gabion__ReserveInodes *reserve,
                         struct errmsg *why)
{
    int rc = check_writer(authorizer, why);

    if (rc == 0 && reserve->count > INO_RANGE) {
        errmsg_set(why, "too many inode numbers requested");
        rc = -EACCES;
    }
    return rc;
}

/* Updating access times requires write access. */
static int check_reads(const struct authorizer *authorizer,
                       const Gabion__NoteReads *reads,
                       struct errmsg *why)
{
    int rc = check_writer(authorizer, why);

    return rc != 0 ? rc : check_inos(authorizer, reads->ino, reads->n_ino, why);
}

/* A loan costs space until it ends, so it requires write access. */
static int check_lend(const struct authorizer *authorizer,
                      const Gabion__LendObjects *lend,
                      struct errmsg *why)
{
    int rc = check_writer(authorizer, why);

    for (size_t i = 0; i < lend->n_id && rc == 0; i++) {
        rc = check_object(authorizer, &lend->id[i], false, why);
    }
    return rc;
}

/* Ops that change no file. Read-only clients may take locks too. */
static int check_other_op(const struct authorizer *authorizer,
                          const Gabion__Op *op,
                          struct errmsg *why)
{
    switch (op->body_case) {
    case GABION__OP__BODY_OPEN_SESSION:
        op->open_session->client = authorizer->confines->number;
        return 0;
    case GABION__OP__BODY_CLOSE_SESSION:
        return 0;
    case GABION__OP__BODY_RESERVE_INODES:
        return check_reserve(authorizer, op->reserve_inodes, why);
    case GABION__OP__BODY_TAKE_LEASE:
        return check_ino(authorizer, op->take_lease->ino, why);
    case GABION__OP__BODY_GIVE_LEASES:
        return check_inos(authorizer, op->give_leases->ino,
                          op->give_leases->n_ino, why);
    case GABION__OP__BODY_NOTE_READS:
        return check_reads(authorizer, op->note_reads, why);
    case GABION__OP__BODY_LOCK_FILE:
        return check_ino(authorizer, op->lock_file->ino, why);
    case GABION__OP__BODY_LEND_OBJECTS:
        return check_lend(authorizer, op->lend_objects, why);
    default:
        errmsg_set(why, "only nodes may do that");
        return -EACCES;
    }
}

bool authorize_find_inos(const Gabion__Op *op, uint64_t ret_inos[2])
{
    switch (op->body_case) {
    case GABION__OP__BODY_LINK:
        ret_inos[0] = op->link->ino;
        ret_inos[1] = op->link->parent;
        return true;
    case GABION__OP__BODY_UNLINK:
        ret_inos[0] = ret_inos[1] = op->unlink->parent;
        return true;
    case GABION__OP__BODY_RENAME:
        ret_inos[0] = op->rename->parent;
        ret_inos[1] = op->rename->new_parent;
        return true;
    case GABION__OP__BODY_SET_ATTR:
        ret_inos[0] = ret_inos[1] = op->set_attr->ino;
        return true;
    case GABION__OP__BODY_SET_XATTR:
        ret_inos[0] = ret_inos[1] = op->set_xattr->ino;
        return true;
    case GABION__OP__BODY_REMOVE_XATTR:
        ret_inos[0] = ret_inos[1] = op->remove_xattr->ino;
        return true;
    case GABION__OP__BODY_ALLOCATE:
        ret_inos[0] = ret_inos[1] = op->allocate->ino;
        return true;
    case GABION__OP__BODY_CLONE:
        ret_inos[0] = op->clone->source;
        ret_inos[1] = op->clone->ino;
        return true;
    case GABION__OP__BODY_CREATE_DRAFT:
        ret_inos[0] = ret_inos[1] = op->create_draft->ino;
        return true;
    case GABION__OP__BODY_PUBLISH: /* a valid one stays in one realm */
        ret_inos[0] = op->publish->ino;
        ret_inos[1] = op->publish->parent;
        return true;
    case GABION__OP__BODY_REMOVE:
        ret_inos[0] = ret_inos[1] = op->remove->parent;
        return true;
    case GABION__OP__BODY_ANNOTATE:
        ret_inos[0] = ret_inos[1] = op->annotate->ino;
        return true;
    default:
        return false;
    }
}

static int check_op(const struct authorizer *authorizer,
                    const Gabion__Op *op,
                    struct errmsg *why)
{
    bool is_create = op->body_case == GABION__OP__BODY_CREATE;
    bool is_commit = op->body_case == GABION__OP__BODY_COMMIT_WRITES;
    uint64_t inos[2] = { 0, 0 };
    int rc;

    if (!is_create && !is_commit && !authorize_find_inos(op, inos)) {
        return check_other_op(authorizer, op, why);
    }
    rc = check_writer(authorizer, why);
    if (rc != 0) {
        return rc;
    }
    if (authorizer->confines->squash != GABION__SQUASH__SQUASH_NONE &&
        is_root_only(op)) {
        errmsg_set(why, "root is squashed, and may not create device files or "
                        "set file capabilities or S3 metadata");
        return -EACCES;
    }
    if (is_create) {
        return check_create(authorizer, op->create, why);
    }
    if (is_commit) {
        return check_commit(authorizer, op->commit_writes, why);
    }
    rc = check_inos(authorizer, inos, 2, why);
    return rc != 0 ? rc : check_details(authorizer, op, why);
}

/* The request is validated first, so that its ops are safe to inspect. */
static int check_submit(const struct authorizer *authorizer,
                        const ProtobufCMessage *message,
                        struct errmsg *why)
{
    const Gabion__SubmitRequest *request =
        (const Gabion__SubmitRequest *)message;
    int rc = 0;

    if (validate_submit(request, why) != 0) {
        return -EACCES;
    }
    for (size_t i = 0; i < request->n_op && rc == 0; i++) {
        const Gabion__Op *op = request->op[i];
        bool is_first = op->body_case == GABION__OP__BODY_OPEN_SESSION;

        /* Shard 0 assigns the session number, and ignores the request's. */
        rc = is_first && request->shard == 0
                 ? 0
                 : check_session(authorizer, op->session, why);
        if (rc == 0) {
            rc = check_op(authorizer, op, why);
        }
    }
    return rc;
}

/* ------------------------------------------------------------------ queries */

static int check_lookup(const struct authorizer *authorizer,
                        const ProtobufCMessage *message,
                        struct errmsg *why)
{
    const Gabion__LookupRequest *request =
        (const Gabion__LookupRequest *)message;
    bool is_up =
        request->name.len == 2 && memcmp(request->name.data, "..", 2) == 0;
    int rc = check_session(authorizer, request->session, why);

    if (rc == 0) {
        rc = check_ino(authorizer, request->parent, why);
    }
    if (rc == 0 && is_up && request->parent == authorizer->confines->root) {
        errmsg_set(why, "the client may not access the parent of %s",
                   authorizer->confines->path);
        rc = -EACCES;
    }
    return rc;
}

static int check_get_attr(const struct authorizer *authorizer,
                          const ProtobufCMessage *message,
                          struct errmsg *why)
{
    const Gabion__GetAttrRequest *request =
        (const Gabion__GetAttrRequest *)message;
    int rc = check_session(authorizer, request->session, why);

    if (rc == 0) {
        rc = check_inos(authorizer, request->also, request->n_also, why);
    }
    return rc != 0 ? rc : check_ino(authorizer, request->ino, why);
}

static int check_read_dir(const struct authorizer *authorizer,
                          const ProtobufCMessage *message,
                          struct errmsg *why)
{
    const Gabion__ReadDirRequest *request =
        (const Gabion__ReadDirRequest *)message;
    int rc = check_session(authorizer, request->session, why);

    if (rc == 0) {
        rc = check_inos(authorizer, request->also, request->n_also, why);
    }
    return rc != 0 ? rc : check_ino(authorizer, request->ino, why);
}

static int check_read_link(const struct authorizer *authorizer,
                           const ProtobufCMessage *message,
                           struct errmsg *why)
{
    return check_ino(authorizer,
                     ((const Gabion__ReadLinkRequest *)message)->ino, why);
}

static int check_get_xattr(const struct authorizer *authorizer,
                           const ProtobufCMessage *message,
                           struct errmsg *why)
{
    const Gabion__GetXattrRequest *request =
        (const Gabion__GetXattrRequest *)message;
    int rc = check_session(authorizer, request->session, why);

    if (rc == 0) {
        rc = check_inos(authorizer, request->also, request->n_also, why);
    }
    return rc != 0 ? rc : check_ino(authorizer, request->ino, why);
}

static int check_get_layout(const struct authorizer *authorizer,
                            const ProtobufCMessage *message,
                            struct errmsg *why)
{
    const Gabion__GetLayoutRequest *request =
        (const Gabion__GetLayoutRequest *)message;
    int rc = check_ino(authorizer, request->ino, why);

    if (rc == 0 && request->session != 0) {
        rc = check_session(authorizer, request->session, why);
    }
    return rc != 0
               ? rc
               : check_inos(authorizer, request->also, request->n_also, why);
}

static int check_inspect(const struct authorizer *authorizer,
                         const ProtobufCMessage *message,
                         struct errmsg *why)
{
    const Gabion__InspectRequest *request =
        (const Gabion__InspectRequest *)message;
    int rc = check_session(authorizer, request->session, why);

    for (size_t i = 0; i < request->n_query && rc == 0; i++) {
        const Gabion__InodeQuery *query = request->query[i];

        rc = check_ino(authorizer, query->ino, why);
        if (rc == 0 && query->name.len == 0) {
            rc = check_annotation(query->ino, why);
        }
    }
    return rc;
}

static int check_list_by_name(const struct authorizer *authorizer,
                              const ProtobufCMessage *message,
                              struct errmsg *why)
{
    const Gabion__ListByNameRequest *request =
        (const Gabion__ListByNameRequest *)message;
    int rc = check_session(authorizer, request->session, why);

    return rc != 0 ? rc : check_ino(authorizer, request->ino, why);
}

/* The reply is filtered. Like squashing, this changes the request. */
static int check_list_snapshots(const struct authorizer *authorizer,
                                const ProtobufCMessage *message,
                                struct errmsg *why)
{
    union {
        const ProtobufCMessage *message;
        Gabion__ListSnapshotsRequest *list;
    } request = { message };

    request.list->confined_to =
        is_unconfined(authorizer) ? ROOT_INO : authorizer->confines->root;
    return check_ino(authorizer, request.list->confined_to, why);
}

static int check_find_lock(const struct authorizer *authorizer,
                           const ProtobufCMessage *message,
                           struct errmsg *why)
{
    const Gabion__FindLockRequest *request =
        (const Gabion__FindLockRequest *)message;
    int rc = check_session(authorizer, request->session, why);

    return rc != 0 || request->lock == NULL
               ? rc
               : check_ino(authorizer, request->lock->ino, why);
}

static int check_heartbeat(const struct authorizer *authorizer,
                           const ProtobufCMessage *message,
                           struct errmsg *why)
{
    const Gabion__HeartbeatRequest *request =
        (const Gabion__HeartbeatRequest *)message;
    int rc = check_session(authorizer, request->session, why);

    return rc != 0
               ? rc
               : check_inos(authorizer, request->held, request->n_held, why);
}

static int check_node_heartbeat(const struct authorizer *authorizer,
                                const ProtobufCMessage *message,
                                struct errmsg *why)
{
    const Gabion__NodeHeartbeatRequest *request =
        (const Gabion__NodeHeartbeatRequest *)message;
    int rc = 0;

    for (size_t i = 0; i < request->n_shard && rc == 0; i++) {
        rc = check_heartbeat(authorizer, &request->shard[i]->base, why);
    }
    return rc;
}

static int check_await(const struct authorizer *authorizer,
                       const ProtobufCMessage *message,
                       struct errmsg *why)
{
    return check_session(authorizer,
                         ((const Gabion__AwaitRecallRequest *)message)->session,
                         why);
}

static int check_renew_shares(const struct authorizer *authorizer,
                              const ProtobufCMessage *message,
                              struct errmsg *why)
{
    return check_session(authorizer,
                         ((const Gabion__RenewSharesRequest *)message)->session,
                         why);
}

/* ------------------------------------------------------------------- blocks */

/* A missing key is left to the handler, which refuses the request. */
static int check_read_key(const struct authorizer *authorizer,
                          const Gabion__BlockKey *key,
                          struct errmsg *why)
{
    return key == NULL ? 0 : check_object(authorizer, &key->object, false, why);
}

static int check_get_block(const struct authorizer *authorizer,
                           const ProtobufCMessage *message,
                           struct errmsg *why)
{
    const Gabion__GetBlockRequest *request =
        (const Gabion__GetBlockRequest *)message;
    int rc = check_read_key(authorizer, request->key, why);

    for (size_t i = 0; i < request->n_more && rc == 0; i++) {
        rc = check_read_key(authorizer, request->more[i]->key, why);
    }
    return rc;
}

static int check_put_block(const struct authorizer *authorizer,
                           const ProtobufCMessage *message,
                           struct errmsg *why)
{
    const Gabion__PutBlockRequest *request =
        (const Gabion__PutBlockRequest *)message;
    int rc = check_writer(authorizer, why);

    if (rc == 0 && request->makes_room) {
        errmsg_set(why, "only nodes may use the reserved disk space");
        rc = -EACCES;
    }
    return rc != 0 || request->key == NULL
               ? rc
               : check_object(authorizer, &request->key->object, true, why);
}

static int check_pack_file(const struct authorizer *authorizer,
                           const ProtobufCMessage *message,
                           struct errmsg *why)
{
    uint64_t ino = ((const Gabion__PackFileRequest *)message)->ino;
    int rc = check_writer(authorizer, why);

    return rc != 0 ? rc : check_ino(authorizer, ino, why);
}

static int check_admit_policy(const struct authorizer *authorizer,
                              const ProtobufCMessage *message,
                              struct errmsg *why)
{
    (void)message;
    return check_writer(authorizer, why);
}

static int check_get_key(const struct authorizer *authorizer,
                         const ProtobufCMessage *message,
                         struct errmsg *why)
{
    uint32_t realm = ((const Gabion__GetKeyRequest *)message)->realm;

    if (has_realm(authorizer, realm)) {
        return 0;
    }
    errmsg_set(why,
               "the key of realm %" PRIu32
               " is not available to a client confined to %s",
               realm, authorizer->confines->path);
    return -EACCES;
}

/* For requests that reveal nothing about files. */
static int check_nothing(const struct authorizer *authorizer,
                         const ProtobufCMessage *message,
                         struct errmsg *why)
{
    (void)authorizer;
    (void)message;
    (void)why;
    return 0;
}

/* All request types that mounts send. */
static const struct {
    const ProtobufCMessageDescriptor *type;
    int (*check)(const struct authorizer *authorizer,
                 const ProtobufCMessage *message,
                 struct errmsg *why);
} checks[] = {
    { &gabion__get_block_request__descriptor, check_get_block },
    { &gabion__put_block_request__descriptor, check_put_block },
    { &gabion__sync_blocks_request__descriptor, check_nothing },
    { &gabion__submit_request__descriptor, check_submit },
    { &gabion__lookup_request__descriptor, check_lookup },
    { &gabion__get_attr_request__descriptor, check_get_attr },
    { &gabion__get_layout_request__descriptor, check_get_layout },
    { &gabion__pack_file_request__descriptor, check_pack_file },
    { &gabion__read_dir_request__descriptor, check_read_dir },
    { &gabion__read_link_request__descriptor, check_read_link },
    { &gabion__get_xattr_request__descriptor, check_get_xattr },
    { &gabion__inspect_request__descriptor, check_inspect },
    { &gabion__list_by_name_request__descriptor, check_list_by_name },
    { &gabion__list_snapshots_request__descriptor, check_list_snapshots },
    { &gabion__find_lock_request__descriptor, check_find_lock },
    { &gabion__heartbeat_request__descriptor, check_heartbeat },
    { &gabion__node_heartbeat_request__descriptor, check_node_heartbeat },
    { &gabion__await_recall_request__descriptor, check_await },
    { &gabion__renew_shares_request__descriptor, check_renew_shares },
    { &gabion__shard_stats_request__descriptor, check_nothing },
    { &gabion__allowance_request__descriptor, authorize_allowance },
    { &gabion__ancestors_request__descriptor, authorize_ancestors },
    { &gabion__usage_request__descriptor, authorize_usage },
    { &gabion__node_stats_request__descriptor, check_nothing },
    { &gabion__get_map_request__descriptor, check_nothing },
    { &gabion__admit_policy_request__descriptor, check_admit_policy },
    { &gabion__renew_request__descriptor, check_nothing },
    { &gabion__get_key_request__descriptor, check_get_key },
};

int authorize_request(const struct authorizer *authorizer,
                      const ProtobufCMessage *request,
                      struct errmsg *why)
{
    for (size_t i = 0; i < sizeof checks / sizeof *checks; i++) {
        if (checks[i].type == request->descriptor) {
            return checks[i].check(authorizer, request, why);
        }
    }
    errmsg_set(why, "this request type is not allowed for confined clients");
    return -EACCES;
}
