#include "storaged/access/authorize.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/map/cluster_reuse.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/op_table.h"
#include "cluster/meta/root_only.h"
#include "cluster/meta/session_number.h"
#include "common/feature.h"
#include "common/file_flags.h"
#include "common/op_flags.h"
#include "proto/feed.pb-c.h"
#include "proto/reclaim.pb-c.h"
#include "proto/services.pb-c.h"
#include "proto/snapshot.pb-c.h"
#include "proto/space.pb-c.h"
#include "storaged/access/authorize_usage.h"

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
    if (ino != FILESYSTEM_ROOT) {
        return 0;
    }
    errmsg_set(why, "a restricted client may not access the annotation of the "
                    "root directory");
    return -EACCES;
}

/* Check that the client may read the object or, with `is_new`, create it. A
 * malformed id is left for the service to reject. The id has no generation of
 * its realm: storaged/reuse_guard.h checks that. */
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
    /* A commit would record the object, and thus make it readable. */
    if (is_new &&
        cluster_reuse_predates(authorizer->map, object_id_session(&id),
                               authorizer->confines->number)) {
        errmsg_set(why, "session %" PRIx64 " belongs to an earlier client",
                   object_id_session(&id));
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
    if ((set->valid & SET_ATTR_UID) != 0) {
        set->uid = squash(authorizer, set->uid);
    }
    if ((set->valid & SET_ATTR_GID) != 0) {
        set->gid = squash(authorizer, set->gid);
    }
    if ((set->valid & SET_ATTR_MODE) != 0) {
        set->mode = squash_mode(authorizer, set->mode);
    }
    if (authorizer->confines->squash != GABION__SQUASH__SQUASH_NONE) {
        set->flags_mask &= ~FILE_FLAGS_PROTECTING;
        set->birth_ns = 0;
    }
}

static int confine_set_attr(const struct authorizer *authorizer,
                            Gabion__SetAttr *set)
{
    squash_attr(authorizer, set);
    return 0;
}

static int confine_root_only(const struct authorizer *authorizer,
                             bool is_root_only,
                             struct errmsg *why)
{
    if (!is_root_only ||
        authorizer->confines->squash == GABION__SQUASH__SQUASH_NONE) {
        return 0;
    }
    errmsg_set(why, "root is squashed, and may not create device files or "
                    "set file capabilities or S3 metadata");
    return -EACCES;
}

/* Only administrators may create a realm. */
static int confine_create(const struct authorizer *authorizer,
                          Gabion__Create *create,
                          struct errmsg *why)
{
    bool is_root_only =
        root_only_node(create->mode, create->rdev) ||
        (create->presets != nullptr && create->presets->annotation.len > 0);
    int rc = confine_root_only(authorizer, is_root_only, why);

    if (rc == 0 && ino_realm(create->ino) != ino_realm(create->parent)) {
        errmsg_set(why, "only administrators may create client directories");
        rc = -EACCES;
    }
    create->uid = squash(authorizer, create->uid);
    create->gid = squash(authorizer, create->gid);
    create->mode = squash_mode(authorizer, create->mode);
    return rc;
}

static int confine_commit(const struct authorizer *authorizer,
                          const Gabion__CommitWrites *commit,
                          struct errmsg *why)
{
    int rc = 0;

    for (size_t i = 0; i < commit->n_object && rc == 0; i++) {
        rc = check_object(authorizer, &commit->object[i]->id, true, why);
    }
    for (size_t i = 0; i < commit->n_file && rc == 0; i++) {
        rc = check_ino(authorizer, commit->file[i]->ino, why);
        if (commit->file[i]->set != nullptr) {
            squash_attr(authorizer, commit->file[i]->set);
        }
    }
    return rc;
}

static int confine_publish(const struct authorizer *authorizer,
                           const Gabion__Publish *publish,
                           struct errmsg *why)
{
    Gabion__FileProperties *properties = publish->properties;
    int rc = 0;

    if (properties != nullptr) {
        rc = confine_root_only(authorizer, properties->annotation.len > 0, why);
        properties->uid = squash(authorizer, properties->uid);
        properties->gid = squash(authorizer, properties->gid);
        properties->mode = squash_mode(authorizer, properties->mode);
    }
    return rc == 0 && publish->content != nullptr
               ? confine_commit(authorizer, publish->content, why)
               : rc;
}

static int confine_annotate(const struct authorizer *authorizer,
                            const Gabion__Annotate *annotate,
                            struct errmsg *why)
{
    bool is_root_only =
        annotate->annotation.len > 0 || annotate->expected.len > 0;
    int rc = confine_root_only(authorizer, is_root_only, why);

    if (annotate->set != nullptr) {
        squash_attr(authorizer, annotate->set);
    }
    return rc != 0 ? rc : check_annotation(annotate->ino, why);
}

/* Inode numbers are finite, so a client gets one range at a time. */
static int confine_reserve(const Gabion__ReserveInodes *reserve,
                           struct errmsg *why)
{
    if (reserve->count <= INO_RANGE) {
        return 0;
    }
    errmsg_set(why, "too many inode numbers requested");
    return -EACCES;
}

static int confine_lend(const struct authorizer *authorizer,
                        const Gabion__LendObjects *lend,
                        struct errmsg *why)
{
    int rc = 0;

    for (size_t i = 0; i < lend->n_id && rc == 0; i++) {
        rc = check_object(authorizer, &lend->id[i], false, why);
    }
    return rc;
}

static int confine_open_session(const struct authorizer *authorizer,
                                Gabion__OpenSession *open)
{
    open->client = authorizer->confines->number;
    return 0;
}

static int check_op(const struct authorizer *authorizer,
                    const Gabion__Op *op,
                    struct errmsg *why)
{
    enum op_permission permission = op_permission(op);
    int rc = 0;

    if (permission == OP_FOR_WRITERS) {
        rc = check_writer(authorizer, why);
    } else if (permission != OP_FOR_READERS) {
        errmsg_set(why, "only nodes may do that");
        rc = -EACCES;
    }
    for (size_t i = 0; rc == 0 && i < op_n_inodes(op); i++) {
        rc = check_ino(authorizer, op_inode(op, i), why);
    }
    if (rc != 0) {
        return rc;
    }
    OP_RETURN_CELL(OP_CLIENT_ROWS, CONFINE, -EACCES);
}

/* Replace what the op claims about the client's rights. A squashed client may
 * not create set-user-ID files at all. */
static void state_rights(const struct authorizer *authorizer, Gabion__Op *op)
{
    const struct cluster_restrictions *confines = authorizer->confines;
    bool is_squashed = confines->squash != GABION__SQUASH__SQUASH_NONE;
    bool has_level = authorizer->map->feature_level >= FEATURE_LEVEL_DORMANCY;

    op->ignores_flags = op->ignores_flags && !is_squashed;
    op->given_uid = has_level && !is_squashed ? confines->owner_uid : 0;
    op->given_gid = has_level ? squash(authorizer, confines->owner_gid) : 0;
}

/* The request is validated first, so that its ops are safe to inspect. */
static int check_submit(const struct authorizer *authorizer,
                        const Gabion__SubmitRequest *request,
                        struct errmsg *why)
{
    int rc = 0;

    if (validate_submit(request, why) != 0) {
        return -EACCES;
    }
    for (size_t i = 0; i < request->n_op && rc == 0; i++) {
        const Gabion__Op *op = request->op[i];
        bool is_first = op->body_case == GABION__OP__BODY_OPEN_SESSION;

        state_rights(authorizer, request->op[i]);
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
                        const Gabion__LookupRequest *request,
                        struct errmsg *why)
{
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
                          const Gabion__GetAttrRequest *request,
                          struct errmsg *why)
{
    int rc = check_session(authorizer, request->session, why);

    if (rc == 0) {
        rc = check_inos(authorizer, request->also, request->n_also, why);
    }
    return rc != 0 ? rc : check_ino(authorizer, request->ino, why);
}

static int check_read_dir(const struct authorizer *authorizer,
                          const Gabion__ReadDirRequest *request,
                          struct errmsg *why)
{
    int rc = check_session(authorizer, request->session, why);

    if (rc == 0) {
        rc = check_inos(authorizer, request->also, request->n_also, why);
    }
    return rc != 0 ? rc : check_ino(authorizer, request->ino, why);
}

static int check_read_link(const struct authorizer *authorizer,
                           const Gabion__ReadLinkRequest *request,
                           struct errmsg *why)
{
    return check_ino(authorizer, request->ino, why);
}

static int check_get_xattr(const struct authorizer *authorizer,
                           const Gabion__GetXattrRequest *request,
                           struct errmsg *why)
{
    int rc = check_session(authorizer, request->session, why);

    if (rc == 0) {
        rc = check_inos(authorizer, request->also, request->n_also, why);
    }
    return rc != 0 ? rc : check_ino(authorizer, request->ino, why);
}

static int check_get_layout(const struct authorizer *authorizer,
                            const Gabion__GetLayoutRequest *request,
                            struct errmsg *why)
{
    int rc = check_ino(authorizer, request->ino, why);

    if (rc == 0 && request->session != 0) {
        rc = check_session(authorizer, request->session, why);
    }
    return rc != 0
               ? rc
               : check_inos(authorizer, request->also, request->n_also, why);
}

static int check_inspect(const struct authorizer *authorizer,
                         const Gabion__InspectRequest *request,
                         struct errmsg *why)
{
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
                              const Gabion__ListByNameRequest *request,
                              struct errmsg *why)
{
    int rc = check_session(authorizer, request->session, why);

    return rc != 0 ? rc : check_ino(authorizer, request->ino, why);
}

/* The reply is filtered. Like squashing, this changes the request. */
static int check_list_snapshots(const struct authorizer *authorizer,
                                const Gabion__ListSnapshotsRequest *message,
                                struct errmsg *why)
{
    union {
        const Gabion__ListSnapshotsRequest *message;
        Gabion__ListSnapshotsRequest *list;
    } request = { message };

    request.list->confined_to = is_unconfined(authorizer)
                                    ? FILESYSTEM_ROOT
                                    : authorizer->confines->root;
    return check_ino(authorizer, request.list->confined_to, why);
}

/* The handler filters the reply: see visibility.h. */
static int check_read_trash(const struct authorizer *authorizer,
                            const Gabion__ReadTrashRequest *request,
                            struct errmsg *why)
{
    if (request->undo != 0 && !is_unconfined(authorizer)) {
        errmsg_set(why, "the records of restores are not this client's");
        return -EACCES;
    }
    return check_ino(authorizer,
                     request->directory != 0 ? request->directory
                                             : authorizer->confines->root,
                     why);
}

/* This reply is filtered in the same way. */
static int check_list_quotas(const struct authorizer *authorizer,
                             const Gabion__ListQuotasRequest *,
                             struct errmsg *why)
{
    return check_ino(authorizer, authorizer->confines->root, why);
}

/* Set the realm in a request of the feed. */
static int confine_feed(const struct authorizer *authorizer,
                        const uint32_t *field,
                        struct errmsg *why)
{
    union {
        const uint32_t *field;
        uint32_t *realm;
    } request = { field };

    if (is_unconfined(authorizer)) {
        return 0;
    }
    *request.realm = ino_realm(authorizer->confines->root);
    return check_ino(authorizer, authorizer->confines->root, why);
}

static int check_read_feed(const struct authorizer *authorizer,
                           const Gabion__ReadFeedRequest *request,
                           struct errmsg *why)
{
    return confine_feed(authorizer, &request->realm, why);
}

static int check_feed_names(const struct authorizer *authorizer,
                            const Gabion__ReadFeedNamesRequest *request,
                            struct errmsg *why)
{
    return confine_feed(authorizer, &request->realm, why);
}

static int check_find_lock(const struct authorizer *authorizer,
                           const Gabion__FindLockRequest *request,
                           struct errmsg *why)
{
    int rc = check_session(authorizer, request->session, why);

    return rc != 0 || request->lock == nullptr
               ? rc
               : check_ino(authorizer, request->lock->ino, why);
}

static int check_heartbeat(const struct authorizer *authorizer,
                           const Gabion__HeartbeatRequest *request,
                           struct errmsg *why)
{
    int rc = check_session(authorizer, request->session, why);

    return rc != 0
               ? rc
               : check_inos(authorizer, request->held, request->n_held, why);
}

static int check_node_heartbeat(const struct authorizer *authorizer,
                                const Gabion__NodeHeartbeatRequest *request,
                                struct errmsg *why)
{
    int rc = 0;

    for (size_t i = 0; i < request->n_shard && rc == 0; i++) {
        rc = check_heartbeat(authorizer, request->shard[i], why);
    }
    return rc;
}

static int check_renew_shares(const struct authorizer *authorizer,
                              const Gabion__RenewSharesRequest *request,
                              struct errmsg *why)
{
    int rc = check_session(authorizer, request->session, why);

    return rc != 0 ? rc
                   : check_inos(authorizer, request->program,
                                request->n_program, why);
}

/* ------------------------------------------------------------------- blocks */

/* A missing key is left to the handler, which refuses the request. */
static int check_read_key(const struct authorizer *authorizer,
                          const Gabion__BlockKey *key,
                          struct errmsg *why)
{
    return key == nullptr ? 0
                          : check_object(authorizer, &key->object, false, why);
}

static int check_get_block(const struct authorizer *authorizer,
                           const Gabion__GetBlockRequest *request,
                           struct errmsg *why)
{
    int rc = check_read_key(authorizer, request->key, why);

    for (size_t i = 0; i < request->n_more && rc == 0; i++) {
        rc = check_read_key(authorizer, request->more[i]->key, why);
    }
    return rc;
}

static int check_verify_block(const struct authorizer *authorizer,
                              const Gabion__VerifyBlockRequest *request,
                              struct errmsg *why)
{
    return check_read_key(authorizer, request->key, why);
}

static int check_put_block(const struct authorizer *authorizer,
                           const Gabion__PutBlockRequest *request,
                           struct errmsg *why)
{
    int rc = check_writer(authorizer, why);

    if (rc == 0 && request->makes_room) {
        errmsg_set(why, "only nodes may use the reserved disk space");
        rc = -EACCES;
    }
    return rc != 0 || request->key == nullptr
               ? rc
               : check_object(authorizer, &request->key->object, true, why);
}

static int check_pack_file(const struct authorizer *authorizer,
                           const Gabion__PackFileRequest *request,
                           struct errmsg *why)
{
    uint64_t ino = request->ino;
    int rc = check_writer(authorizer, why);

    return rc != 0 ? rc : check_ino(authorizer, ino, why);
}

static int check_reserve(const struct authorizer *authorizer,
                         const Gabion__ReserveRequest *request,
                         struct errmsg *why)
{
    int rc = check_writer(authorizer, why);

    if (rc == 0) {
        rc = check_session(authorizer, request->session, why);
    }
    return rc != 0 ? rc : check_ino(authorizer, request->ino, why);
}

static int check_admit_policy(const struct authorizer *authorizer,
                              const void *,
                              struct errmsg *why)
{
    return check_writer(authorizer, why);
}

static int check_get_key(const struct authorizer *authorizer,
                         const Gabion__GetKeyRequest *request,
                         struct errmsg *why)
{
    uint32_t realm = request->realm;
    bool is_current = key_version_generation(request->number) ==
                      cluster_reuse_generation(authorizer->map, realm);

    if (is_unconfined(authorizer) ||
        (has_realm(authorizer, realm) && is_current)) {
        return 0;
    }
    errmsg_set(why,
               "the key of realm %" PRIu32
               " is not available to a client confined to %s",
               realm, authorizer->confines->path);
    return -EACCES;
}

/* For requests that reveal nothing about files. */
static int check_nothing(const struct authorizer *,
                         const void *,
                         struct errmsg *)
{
    return 0;
}

int authorize_request(const struct authorizer *authorizer,
                      const struct rpc_method *method,
                      const ProtobufCMessage *request,
                      struct errmsg *why)
{
#define CONFINE(name, confine, cost) \
    case name##_ID:                  \
        return confine(authorizer, (const name##_REQUEST *)request, why);

    switch (method->id) {
        RPCS_FOR_MOUNTS(CONFINE)
    default:
        errmsg_set(why,
                   "this request type is not allowed for confined clients");
        return -EACCES;
    }
}
