#include "cluster/validate/validate.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/byte_set.h"
#include "cluster/meta/feed_record.h"
#include "cluster/meta/op_table.h"
#include "cluster/validate/validate_internal.h"
#include "common/bounds.h"
#include "common/crypto/inline_cipher.h"
#include "common/file_flags.h"
#include "common/object/ec.h"
#include "common/object/policy.h"
#include "proto/wire.h"

/* ------------------------------------------------------------------ pieces */

bool validate_is_inode(uint64_t ino)
{
    return ino > 0 && ino <= INT64_MAX;
}

bool validate_is_owner(uint32_t id)
{
    return id != UINT32_MAX; /* chown(2): no change */
}

bool validate_is_type(uint32_t mode)
{
    switch (mode & S_IFMT) {
    case S_IFREG:
    case S_IFDIR:
    case S_IFLNK:
    case S_IFCHR:
    case S_IFBLK:
    case S_IFIFO:
    case S_IFSOCK:
        return (mode & ~(uint32_t)(S_IFMT | 07777)) == 0;
    default:
        return false;
    }
}

static bool has_nul(const ProtobufCBinaryData *bytes)
{
    return bytes->len > 0 && memchr(bytes->data, '\0', bytes->len) != nullptr;
}

int validate_errno(int64_t error, struct errmsg *msg)
{
    return REQUIRE(error >= 0 && error <= ERRNO_MAX, msg,
                   "error code %" PRId64 " is out of range", error);
}

int validate_inode(uint64_t ino, struct errmsg *msg)
{
    return REQUIRE(validate_is_inode(ino), msg,
                   "inode number %" PRIu64 " is out of range", ino);
}

int validate_inodes(const uint64_t *inos, size_t n_inos, struct errmsg *msg)
{
    int rc = 0;

    for (size_t i = 0; i < n_inos && rc == 0; i++) {
        rc = validate_inode(inos[i], msg);
    }
    return rc;
}

static int validate_file_size(uint64_t size, struct errmsg *msg)
{
    return REQUIRE(size <= FILE_OFFSET_MAX, msg,
                   "file size %" PRIu64 " is out of range", size);
}

int validate_range(uint64_t offset, uint64_t length, struct errmsg *msg)
{
    return REQUIRE(
        length > 0 && bounds_contain(FILE_OFFSET_MAX, offset, length), msg,
        "invalid file range: offset %" PRIu64 ", length %" PRIu64, offset,
        length);
}

int validate_packed_policy(uint32_t policy, struct errmsg *msg)
{
    return REQUIRE(policy_is_valid(policy), msg,
                   "unknown storage policy %#" PRIx32, policy);
}

int validate_name(const ProtobufCBinaryData *name, struct errmsg *msg)
{
    if (name->len == 0 || name->len > NAME_LENGTH_MAX) {
        return INVALID(msg, "invalid name length %zu", name->len);
    }
    return REQUIRE(
        !has_nul(name) && memchr(name->data, '/', name->len) == nullptr &&
            !wire_is_text(name, ".") && !wire_is_text(name, ".."),
        msg, "invalid name: it is '.' or '..', or contains '/' or NUL");
}

int validate_object_id(const ProtobufCBinaryData *bytes,
                       struct object_id *ret_id,
                       struct errmsg *msg)
{
    if (bytes->len != OBJECT_ID_SIZE) {
        return INVALID(msg, "invalid object id length %zu", bytes->len);
    }
    object_id_decode(bytes->data, ret_id);
    return REQUIRE(ret_id->session != 0 && ret_id->serial != 0, msg,
                   "invalid object id: session or serial is 0");
}

int validate_object_ids(const ProtobufCBinaryData *ids,
                        size_t n_ids,
                        struct errmsg *msg)
{
    struct object_id id;
    int rc = 0;

    for (size_t i = 0; i < n_ids && rc == 0; i++) {
        rc = validate_object_id(&ids[i], &id, msg);
    }
    return rc;
}

int validate_block_key(const Gabion__BlockKey *key,
                       struct block_key *ret_key,
                       struct errmsg *msg)
{
    int rc;

    if (key == nullptr) {
        return INVALID(msg, "the block key is missing");
    }
    rc = validate_object_id(&key->object, &ret_key->object, msg);
    if (rc != 0) {
        return rc;
    }
    if (key->stripe >= STRIPES_MAX || key->index >= EC_BLOCKS_MAX) {
        return INVALID(msg,
                       "stripe %" PRIu32 ", block %" PRIu32 " out of range",
                       key->stripe, key->index);
    }
    ret_key->stripe = key->stripe;
    ret_key->index = key->index;
    return 0;
}

int validate_coding(uint32_t k, uint32_t m, uint32_t unit, struct errmsg *msg)
{
    if (k == 0 || k > EC_K_MAX || m > EC_M_MAX) {
        return INVALID(
            msg, "erasure code %" PRIu32 "+%" PRIu32 " is out of range", k, m);
    }
    if (unit == 0 || unit > BLOCK_LENGTH_MAX || unit % BLOCK_UNIT_STEP != 0) {
        return INVALID(msg, "invalid stripe unit of %" PRIu32 " bytes", unit);
    }
    return 0;
}

/* ------------------------------------------------------- objects, extents */

int validate_object_info(const Gabion__ObjectInfo *object, struct errmsg *msg)
{
    struct object_info info = { .unit = object->unit };
    int rc = validate_object_id(&object->id, &info.id, msg);

    if (rc == 0) {
        rc = validate_coding(object->k, object->m, object_unit(&info), msg);
    }
    if (rc != 0) {
        return rc;
    }
    if (object->size == 0 || object->size > OBJECT_SIZE_MAX) {
        return INVALID(msg, "object size %" PRIu64 " is out of range",
                       object->size);
    }
    rc = REQUIRE(object->missing >> (object->k + object->m) == 0, msg,
                 "missing-block mask %#" PRIx32 " exceeds the stripe width",
                 object->missing);
    return rc != 0
               ? rc
               : REQUIRE(
                     object->missing == 0 || object->layout == 0, msg,
                     "an object with missing blocks must not have a layout");
}

static int validate_objects(Gabion__ObjectInfo *const *objects,
                            size_t n_objects,
                            struct errmsg *msg)
{
    int rc = 0;

    for (size_t i = 0; i < n_objects && rc == 0; i++) {
        rc = validate_object_info(objects[i], msg);
    }
    return rc;
}

static int validate_extent(const Gabion__Extent *extent,
                           Gabion__ObjectInfo *const *objects,
                           size_t n_objects,
                           struct errmsg *msg)
{
    const Gabion__ObjectInfo *object;

    if (validate_range(extent->offset, extent->length, msg) != 0) {
        return -EINVAL;
    }
    if (extent->object == 0) {
        const struct inline_position place = { extent->stream,
                                               extent->object_offset };

        return REQUIRE(
            extent->data.len == extent->length &&
                extent->length <= INLINE_LENGTH_MAX &&
                inline_position_is_valid(&place),
            msg, "inline extent has an invalid length or cipher position");
    }
    if (extent->object > n_objects) {
        return INVALID(msg, "extent refers to object %" PRIu32 " of %zu",
                       extent->object, n_objects);
    }
    object = objects[extent->object - 1];
    return REQUIRE(
        extent->data.len == 0 && extent->stream == 0 &&
            bounds_contain(object->size, extent->object_offset, extent->length),
        msg, "extent exceeds its object or also has inline data");
}

/* The extents must be valid, ascending and disjoint. */
static int validate_extents(Gabion__Extent *const *extents,
                            size_t n_extents,
                            Gabion__ObjectInfo *const *objects,
                            size_t n_objects,
                            struct errmsg *msg)
{
    uint64_t end = 0;

    for (size_t i = 0; i < n_extents; i++) {
        int rc = validate_extent(extents[i], objects, n_objects, msg);

        if (rc != 0) {
            return rc;
        }
        if (extents[i]->offset < end) {
            return INVALID(msg, "extents overlap or are out of order");
        }
        end = extents[i]->offset + extents[i]->length;
    }
    return 0;
}

int validate_attr(const Gabion__Attr *attr, struct errmsg *msg)
{
    int rc = validate_inode(attr->ino, msg);

    if (rc == 0) {
        rc = REQUIRE(validate_is_type(attr->mode), msg, "invalid file mode %#o",
                     attr->mode);
    }
    if (rc == 0) {
        rc = validate_file_size(attr->size, msg);
    }
    if (rc == 0) {
        rc = validate_file_size(attr->allocated, msg);
    }
    if (rc == 0) {
        rc = validate_file_size(attr->unwritten, msg);
    }
    if (rc == 0) {
        rc = validate_file_size(attr->reserved, msg);
    }
    if (rc == 0) {
        rc = validate_file_size(attr->preallocated_to, msg);
    }
    if (rc == 0) {
        rc = REQUIRE(attr->parent <= INT64_MAX, msg,
                     "parent inode %" PRIu64 " is out of range", attr->parent);
    }
    if (rc == 0) {
        rc = validate_packed_policy(attr->policy, msg);
    }
    return rc;
}

int validate_layout_reply(const Gabion__GetLayoutReply *reply,
                          struct errmsg *msg)
{
    int rc;

    if (reply->error != 0) {
        return validate_errno(reply->error, msg);
    }
    if (reply->attr == nullptr) {
        return INVALID(msg, "layout reply has no attributes");
    }
    rc = validate_attr(reply->attr, msg);
    if (rc == 0) {
        rc = validate_objects(reply->object, reply->n_object, msg);
    }
    if (rc == 0) {
        rc = validate_extents(reply->extent, reply->n_extent, reply->object,
                              reply->n_object, msg);
    }
    if (rc == 0) {
        /* Otherwise the caller would request the same page forever. */
        rc = REQUIRE(reply->end || reply->n_extent > 0, msg,
                     "layout reply is empty but not final");
    }
    return rc;
}

/* --------------------------------------------------------------------- ops */

int validate_entry(uint64_t parent,
                   const ProtobufCBinaryData *name,
                   struct errmsg *msg)
{
    int rc = validate_inode(parent, msg);

    return rc != 0 ? rc : validate_name(name, msg);
}

int validate_create(const Gabion__Create *op, struct errmsg *msg)
{
    bool is_link = S_ISLNK(op->mode);
    bool is_device = S_ISCHR(op->mode) || S_ISBLK(op->mode);
    int rc =
        op->is_draft
            ? REQUIRE(
                  validate_is_inode(op->parent) && S_ISREG(op->mode) &&
                      op->name.len == 0,
                  msg,
                  "a draft must be a regular file with a directory and no name")
            : validate_entry(op->parent, &op->name, msg);

    if (rc == 0) {
        rc = validate_inode(op->ino, msg);
    }
    if (rc == 0) {
        rc = REQUIRE(validate_is_type(op->mode) && op->umask <= 0777, msg,
                     "invalid file mode %#o or umask %#o", op->mode, op->umask);
    }
    if (rc == 0) {
        rc = REQUIRE(validate_is_owner(op->uid) && validate_is_owner(op->gid),
                     msg, "invalid owner: uid or gid is -1");
    }
    if (rc == 0) {
        rc = REQUIRE(is_device || op->rdev == 0, msg,
                     "device number given for a file that is not a device");
    }
    if (rc == 0) {
        rc = REQUIRE(is_link ? op->target.len > 0 &&
                                   op->target.len <= SYMLINK_LENGTH_MAX &&
                                   !has_nul(&op->target)
                             : op->target.len == 0,
                     msg, "invalid symbolic link target");
    }
    return rc == 0 && op->presets != nullptr ? validate_presets(op, msg) : rc;
}

static int validate_link(const Gabion__Link *op, struct errmsg *msg)
{
    int rc = validate_inode(op->ino, msg);

    return rc != 0 ? rc : validate_entry(op->parent, &op->name, msg);
}

static int validate_rename(const Gabion__Rename *op, struct errmsg *msg)
{
    int rc = validate_entry(op->parent, &op->name, msg);

    if (rc == 0) {
        rc = validate_entry(op->new_parent, &op->new_name, msg);
    }
    if (rc == 0) {
        rc = REQUIRE(op->flags <= RENAME_FLAG_MAX, msg,
                     "unknown rename flags %#" PRIx32, op->flags);
    }
    return rc;
}

int validate_set_attr(const Gabion__SetAttr *op, struct errmsg *msg)
{
    int rc = validate_inode(op->ino, msg);

    if (rc == 0) {
        rc = REQUIRE((op->valid & ~SET_ATTR_ALL) == 0, msg,
                     "unknown attribute mask %#" PRIx32, op->valid);
    }
    if (rc == 0 && op->flags_mask != 0) {
        rc = REQUIRE(op->valid == 0 && (op->flags_mask & ~FILE_FLAGS_ALL) == 0,
                     msg, "invalid change of the flags %#" PRIx32,
                     op->flags_mask);
    }
    if (rc == 0) {
        rc = REQUIRE((op->valid & SET_ATTR_MODE) == 0 || op->mode <= 07777, msg,
                     "invalid permission bits %#o", op->mode);
    }
    if (rc == 0) {
        rc = REQUIRE(
            ((op->valid & SET_ATTR_UID) == 0 || validate_is_owner(op->uid)) &&
                ((op->valid & SET_ATTR_GID) == 0 || validate_is_owner(op->gid)),
            msg, "invalid owner: uid or gid is -1");
    }
    if (rc == 0 && (op->valid & SET_ATTR_SIZE) != 0) {
        rc = validate_file_size(op->size, msg);
    }
    if (rc == 0 && (op->valid & SET_ATTR_POLICY) != 0) {
        rc = validate_packed_policy(op->policy, msg);
    }
    return rc;
}

static int validate_xattr_name(uint64_t ino,
                               const ProtobufCBinaryData *name,
                               struct errmsg *msg)
{
    int rc = validate_inode(ino, msg);

    if (rc == 0) {
        rc = REQUIRE(name->len > 0 && name->len <= NAME_LENGTH_MAX &&
                         !has_nul(name),
                     msg, "invalid extended attribute name");
    }
    return rc;
}

static int validate_set_xattr(const Gabion__SetXattr *op, struct errmsg *msg)
{
    int rc = validate_xattr_name(op->ino, &op->name, msg);

    if (rc == 0) {
        rc = REQUIRE(
            op->value.len <= XATTR_VALUE_MAX && op->flags <= XATTR_FLAG_MAX,
            msg, "extended attribute is too large or has invalid flags");
    }
    return rc;
}

static int validate_file_set(const Gabion__FileWrite *file, struct errmsg *msg)
{
    int rc = REQUIRE(file->set->ino == file->ino, msg,
                     "commit sets the attributes of another inode");

    if (rc == 0) {
        rc = REQUIRE((file->set->valid &
                      (SET_ATTR_SIZE | SET_ATTR_MTIME | SET_ATTR_POLICY)) == 0,
                     msg,
                     "a commit cannot set the size, mtime or policy attribute");
    }
    return rc != 0 ? rc : validate_set_attr(file->set, msg);
}

int validate_commit(const Gabion__CommitWrites *op, struct errmsg *msg)
{
    int rc = validate_objects(op->object, op->n_object, msg);

    for (size_t i = 0; i < op->n_file && rc == 0; i++) {
        const Gabion__FileWrite *file = op->file[i];

        rc = validate_inode(file->ino, msg);
        if (rc == 0) {
            rc = validate_file_size(file->end, msg);
        }
        if (rc == 0) {
            rc = validate_extents(file->extent, file->n_extent, op->object,
                                  op->n_object, msg);
        }
        if (rc == 0 && file->set != nullptr) {
            rc = validate_file_set(file, msg);
        }
        for (size_t j = 0; j < file->n_hole && rc == 0; j++) {
            rc = validate_range(file->hole[j]->offset, file->hole[j]->length,
                                msg);
        }
        for (size_t j = 0; j < file->n_preallocated && rc == 0; j++) {
            rc = validate_range(file->preallocated[j]->offset,
                                file->preallocated[j]->length, msg);
        }
    }
    return rc;
}

static int validate_allocate(const Gabion__Allocate *op, struct errmsg *msg)
{
    int rc = validate_inode(op->ino, msg);

    if (rc == 0) {
        rc = validate_range(op->offset, op->length, msg);
    }
    if (rc == 0) {
        rc = REQUIRE(op->how >= 1 && op->how <= ALLOCATE_HOW_MAX, msg,
                     "unknown allocation mode %" PRIu32, op->how);
    }
    return rc;
}

static int validate_clone(const Gabion__Clone *op, struct errmsg *msg)
{
    int rc = validate_inode(op->source, msg);

    if (rc == 0) {
        rc = validate_inode(op->ino, msg);
    }
    if (rc == 0) {
        rc = validate_range(op->source_offset, op->length, msg);
    }
    if (rc == 0) {
        rc = validate_range(op->offset, op->length, msg);
    }
    return rc != 0 || op->borrowed == nullptr ? rc : validate_borrowed(op, msg);
}

/* The host name is logged, so it must not be able to forge a log line. */
static int validate_open_session(const Gabion__OpenSession *op,
                                 struct errmsg *msg)
{
    const char *host = op->host != nullptr ? op->host : "";
    size_t length = strnlen(host, NAME_LENGTH_MAX + 1);
    bool is_plain = length <= NAME_LENGTH_MAX;

    for (size_t i = 0; i < length && is_plain; i++) {
        is_plain = isgraph((unsigned char)host[i]) && host[i] != '"';
    }
    return REQUIRE(is_plain, msg,
                   "host name is too long or has invalid characters");
}

static int validate_take(const Gabion__TakeLease *op, struct errmsg *msg)
{
    int rc = REQUIRE(op->bytes == nullptr ||
                         byte_set_is_valid(byte_set_decode(op->bytes)),
                     msg, "invalid bytes of a range lease");

    return rc != 0 ? rc : validate_inode(op->ino, msg);
}

static int validate_give(const Gabion__GiveLeases *op, struct errmsg *msg)
{
    int rc = REQUIRE(op->n_ino <= GIVE_LEASES_MAX, msg, "too many leases: %zu",
                     op->n_ino);

    if (rc == 0) {
        rc = REQUIRE((unsigned)op->kinds <=
                         GABION__LEASE_KINDS__LEASES_OF_INODES,
                     msg, "unknown kind of lease %d", (int)op->kinds);
    }
    if (rc == 0) {
        rc = REQUIRE((unsigned)op->idleness <= GABION__IDLENESS__IDLENESS_ENDS,
                     msg, "unknown idleness %d", (int)op->idleness);
    }
    return rc != 0 ? rc : validate_inodes(op->ino, op->n_ino, msg);
}

static int validate_reads(const Gabion__NoteReads *op, struct errmsg *msg)
{
    int rc = REQUIRE(op->n_ino <= NOTE_READS_MAX && op->n_atime_ns == op->n_ino,
                     msg, "invalid atime update: %zu inodes, %zu times",
                     op->n_ino, op->n_atime_ns);

    return rc != 0 ? rc : validate_inodes(op->ino, op->n_ino, msg);
}

static int validate_closes(const Gabion__NoteCloses *op, struct errmsg *msg)
{
    int rc = REQUIRE(op->n_ino <= FEED_INODES_MAX, msg,
                     "too many closed files: %zu", op->n_ino);

    return rc != 0 ? rc : validate_inodes(op->ino, op->n_ino, msg);
}

int validate_lock(const Gabion__LockFile *lock, struct errmsg *msg)
{
    int rc = validate_inode(lock->ino, msg);

    if (rc == 0) {
        rc = REQUIRE(lock->type <= LOCK_TYPE_MAX, msg,
                     "unknown lock type %" PRIu32, lock->type);
    }
    if (rc == 0) {
        rc = REQUIRE(lock->first <= lock->last && lock->last <= FILE_OFFSET_MAX,
                     msg, "invalid lock range %" PRIu64 "..%" PRIu64,
                     lock->first, lock->last);
    }
    return rc;
}

static int validate_claim(const Gabion__ClaimObject *op, struct errmsg *msg)
{
    return REQUIRE(op->number > 0 && op->number >> OBJECT_SHARD_SHIFT == 0 &&
                       op->skipped < OBJECT_CLASSES && op->session <= INT64_MAX,
                   msg, "object number %" PRIu64 " is out of range",
                   op->number);
}

static int validate_refuse(const Gabion__RefuseObjects *op, struct errmsg *msg)
{
    int rc = validate_object_ids(op->id, op->n_id, msg);

    return rc != 0 ? rc : validate_loans(op->loan, op->n_loan, msg);
}

static int validate_reserve(const Gabion__ReserveInodes *op, struct errmsg *msg)
{
    return REQUIRE(op->count >= 1 && op->count <= RESERVE_INODES_MAX, msg,
                   "inode count %" PRIu32 " is out of range", op->count);
}

/* For unknown ops, and those that no request may contain. */
static int refuse_type(const Gabion__Op *op, struct errmsg *msg)
{
    return INVALID(msg, "unknown op type %d", (int)op->body_case);
}

static int validate_body(const Gabion__Op *op, struct errmsg *msg)
{
    OP_RETURN_CELL(OP_ROWS, VALIDATE, refuse_type(op, msg));
}

/* The ops that the session has abandoned. If `op` is a retry, some of them may
 * be newer than it. */
static int validate_given_up(const Gabion__Op *op, struct errmsg *msg)
{
    bool is_good = op->n_given_up <= OP_ABANDONED_MAX;

    for (size_t i = 0; is_good && i < op->n_given_up; i++) {
        is_good = op->given_up[i] > 0 && op->given_up[i] <= INT64_MAX &&
                  op->given_up[i] != op->sequence;
    }
    return REQUIRE(is_good, msg, "invalid list of abandoned ops");
}

int validate_op(const Gabion__Op *op, struct errmsg *msg)
{
    /* OpenSession has no session yet, and a shard's own ops have no sequence
     * number. */
    bool is_numbered =
        op->session != 0 && op->body_case != GABION__OP__BODY_OPEN_SESSION;
    int rc;

    if (is_numbered && (op->sequence == 0 || op->acked >= op->sequence)) {
        return INVALID(msg,
                       "invalid sequence number %" PRIu64
                       " with acknowledgement %" PRIu64,
                       op->sequence, op->acked);
    }
    /* All members of the union are pointers. */
    if (op->body_case != GABION__OP__BODY__NOT_SET && op->create == nullptr) {
        return INVALID(msg, "op has no body");
    }
    if (op->n_seen > OP_SEEN_MAX) {
        return INVALID(
            msg, "op states the versions of %zu inodes, at most %u are allowed",
            op->n_seen, OP_SEEN_MAX);
    }
    if (validate_given_up(op, msg) != 0) {
        return -EINVAL;
    }
    rc = validate_body(op, msg);
    if (rc == 0 && op->cross_shard != nullptr) {
        rc = validate_cross_shard(op, msg);
    }
    return rc != 0 || !op_has(op, OP_BY_CLIENT)
               ? rc
               : REQUIRE(validate_is_in_realm(op), msg,
                         "op crosses a realm boundary");
}

int validate_submit(const Gabion__SubmitRequest *request, struct errmsg *msg)
{
    for (size_t i = 0; i < request->n_op; i++) {
        int rc = validate_op(request->op[i], msg);

        if (rc != 0) {
            return rc;
        }
        if (op_has(request->op[i], OP_TXN)) {
            return INVALID(msg,
                           "transaction ops are accepted only from shards");
        }
        if (i > 0 &&
            (request->op[i]->session != request->op[0]->session ||
             request->op[i]->sequence <= request->op[i - 1]->sequence)) {
            return INVALID(msg,
                           "ops are out of order or from different sessions");
        }
    }
    return 0;
}

/* ------------------------------------------------------------- term checks */

int validate_term_check(const Gabion__TermCheckRequest *request,
                        struct errmsg *msg)
{
    if (request->n_group > TERM_CHECK_GROUPS_MAX) {
        return INVALID(msg, "too many groups in a term check: %zu",
                       request->n_group);
    }
    return 0;
}

int validate_term_check_reply(const Gabion__TermCheckReply *reply,
                              size_t n_groups,
                              struct errmsg *msg)
{
    size_t n = reply->error == 0 ? n_groups : 0;

    if (validate_errno(reply->error, msg) != 0) {
        return -EINVAL;
    }
    if (reply->n_replica != n || reply->n_term != n) {
        return INVALID(msg,
                       "reply has %zu replicas and %zu terms for %zu groups",
                       reply->n_replica, reply->n_term, n);
    }
    for (size_t i = 0; i < n; i++) {
        if (reply->term[i] > INT64_MAX ||
            (reply->replica[i] == 0 && reply->term[i] != 0)) {
            return INVALID(msg, "invalid Raft term %" PRIu64, reply->term[i]);
        }
    }
    return 0;
}
