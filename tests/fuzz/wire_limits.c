#include "tests/fuzz/wire_limits.h"

#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/object_id.h"

#define KIB ((uint64_t)1 << 10)

static bool in(uint64_t value, uint64_t min, uint64_t max)
{
    return value >= min && value <= max;
}

static bool is_ino(uint64_t ino)
{
    return in(ino, 1, INT64_MAX);
}

/* Non-empty and wholly below the largest off_t. */
static bool is_range(uint64_t offset, uint64_t length)
{
    return in(length, 1, INT64_MAX) && offset <= INT64_MAX - length;
}

static bool has_byte(const ProtobufCBinaryData *bytes, uint8_t byte)
{
    for (size_t i = 0; i < bytes->len; i++) {
        if (bytes->data[i] == byte) {
            return true;
        }
    }
    return false;
}

bool wire_is_object_id(const ProtobufCBinaryData *id)
{
    static const uint8_t zeros[8];

    return id->len == 16 && memcmp(id->data, zeros, 8) != 0 &&
           memcmp(id->data + 8, zeros, 8) != 0;
}

bool wire_is_key(const Gabion__BlockKey *key)
{
    /* 64 MiB in stripes of at least one unit of 4 KiB; 16 + 8 blocks */
    return key != NULL && wire_is_object_id(&key->object) &&
           key->stripe < 16384 && key->index < 24;
}

bool wire_is_name(const ProtobufCBinaryData *name)
{
    bool is_dots = (name->len == 1 && name->data[0] == '.') ||
                   (name->len == 2 && memcmp(name->data, "..", 2) == 0);

    return in(name->len, 1, 255) && !is_dots && !has_byte(name, '/') &&
           !has_byte(name, '\0');
}

static bool is_xattr_name(const ProtobufCBinaryData *name)
{
    return in(name->len, 1, 255) && !has_byte(name, '\0');
}

/* ------------------------------------------------------- objects, extents */

static bool is_coding(uint32_t k, uint32_t m, uint32_t unit)
{
    return in(k, 1, 16) && m <= 8 && in(unit, 4096, 1024 * KIB) &&
           unit % 4096 == 0;
}

static bool is_object(const Gabion__ObjectInfo *object)
{
    return wire_is_object_id(&object->id) &&
           in(object->size, 1, 64 * 1024 * KIB) &&
           is_coding(object->k, object->m,
                     object->unit &
                         (object->id.data[0] >> 4 == 6 ? 0x1ff000u : ~1u)) &&
           object->missing < (uint64_t)1 << (object->k + object->m) &&
           (object->missing == 0 || object->layout == 0);
}

static bool are_objects(Gabion__ObjectInfo *const *objects, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (!is_object(objects[i])) {
            return false;
        }
    }
    return true;
}

/* Where inline bytes begin in what they are encrypted with. */
static bool is_place(const Gabion__Extent *extent)
{
    return extent->stream == 0
               ? extent->object_offset == 0
               : (in(extent->stream >> 60, 1, 6) ||
                  in(extent->stream >> 38, 0x1c00007, 0x1ffffff)) &&
                     extent->object_offset >> 62 <= 1;
}

static bool is_extent(const Gabion__Extent *extent,
                      Gabion__ObjectInfo *const *objects,
                      size_t n_objects)
{
    if (!is_range(extent->offset, extent->length) ||
        extent->object > n_objects) {
        return false;
    }
    if (extent->object == 0) {
        return extent->length <= 16 * KIB &&
               extent->data.len == extent->length && is_place(extent);
    }
    return extent->data.len == 0 && extent->stream == 0 &&
           extent->object_offset <= 64 * 1024 * KIB &&
           extent->object_offset + extent->length <=
               objects[extent->object - 1]->size;
}

static bool are_extents(Gabion__Extent *const *extents,
                        size_t n,
                        Gabion__ObjectInfo *const *objects,
                        size_t n_objects)
{
    for (size_t i = 0; i < n; i++) {
        if (!is_extent(extents[i], objects, n_objects)) {
            return false;
        }
        if (i > 0 && extents[i]->offset <
                         extents[i - 1]->offset + extents[i - 1]->length) {
            return false;
        }
    }
    return true;
}

/* See common/object/policy.h. */
static bool is_policy(uint32_t policy)
{
    return policy == 0 || (in(policy >> 8 & 31, 1, 16) && (policy & 15) <= 8 &&
                           (policy >> 4 & 15) <= 8 &&
                           (policy >> 24 != 0 || (policy & 0xf0e0f0) == 0));
}

bool wire_is_layout(const Gabion__GetLayoutReply *reply)
{
    const Gabion__Attr *attr = reply->attr;

    if (reply->error != 0) {
        return in((uint64_t)(int64_t)reply->error, 1, 4095);
    }
    return attr != NULL && is_ino(attr->ino) && attr->size <= INT64_MAX &&
           attr->parent <= INT64_MAX && (attr->mode & ~0177777u) == 0 &&
           is_policy(attr->policy) &&
           are_objects(reply->object, reply->n_object) &&
           are_extents(reply->extent, reply->n_extent, reply->object,
                       reply->n_object) &&
           (reply->end || reply->n_extent > 0);
}

/* --------------------------------------------------------------------- ops */

static bool is_create(const Gabion__Create *op)
{
    static const char types[] = "\1\2\4\6\10\12\14"; /* S_IFIFO .. S_IFSOCK */
    uint32_t type = op->mode >> 12;
    bool is_link = type == 012;

    return is_ino(op->parent) && wire_is_name(&op->name) && is_ino(op->ino) &&
           in(type, 1, 14) && strchr(types, (int)type) != NULL &&
           op->umask <= 0777 && op->uid != UINT32_MAX &&
           op->gid != UINT32_MAX &&
           (op->rdev == 0 || type == 02 || type == 06) &&
           (is_link ? in(op->target.len, 1, 4095) : op->target.len == 0) &&
           !has_byte(&op->target, '\0');
}

static bool is_rename(const Gabion__Rename *op)
{
    return is_ino(op->parent) && wire_is_name(&op->name) &&
           is_ino(op->new_parent) && wire_is_name(&op->new_name) &&
           op->flags <= 2;
}

static bool is_set_attr(const Gabion__SetAttr *op)
{
    return is_ino(op->ino) && op->valid < 128 &&
           ((op->valid & 1) == 0 || op->mode <= 07777) &&
           ((op->valid & 2) == 0 || op->uid != UINT32_MAX) &&
           ((op->valid & 4) == 0 || op->gid != UINT32_MAX) &&
           ((op->valid & 8) == 0 || op->size <= INT64_MAX) &&
           ((op->valid & 64) == 0 || is_policy(op->policy));
}

static bool is_commit(const Gabion__CommitWrites *op)
{
    for (size_t i = 0; i < op->n_file; i++) {
        const Gabion__FileWrite *file = op->file[i];

        if (!is_ino(file->ino) || file->end > INT64_MAX ||
            !are_extents(file->extent, file->n_extent, op->object,
                         op->n_object)) {
            return false;
        }
    }
    return are_objects(op->object, op->n_object);
}

/* Of the kernel's hostnames and more, but nothing that splits a line of a log
 * or a value in it. */
static bool is_open(const Gabion__OpenSession *op)
{
    for (const char *c = op->host; *c != '\0'; c++) {
        if (*c <= ' ' || *c > '~' || *c == '"') {
            return false;
        }
    }
    return strlen(op->host) <= 255;
}

static bool are_inos(const uint64_t *inos, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (!is_ino(inos[i])) {
            return false;
        }
    }
    return true;
}

static bool are_ids(const ProtobufCBinaryData *ids, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (!wire_is_object_id(&ids[i])) {
            return false;
        }
    }
    return true;
}

static bool are_marked(const Gabion__MarkObjects *op)
{
    for (size_t i = 0; i < op->n_object; i++) {
        if (!wire_is_object_id(&op->object[i]->id) ||
            op->object[i]->lacking > 24) {
            return false;
        }
    }
    return true;
}

static bool can_change_members(const Gabion__SettleObjects *op)
{
    for (size_t i = 0; i < op->n_object; i++) {
        if (!wire_is_object_id(&op->object[i]->id)) {
            return false;
        }
    }
    return op->layout != 0;
}

static bool is_pack(const Gabion__MoveExtents *op)
{
    uint64_t size = 0;

    for (size_t i = 0; i < op->n_packed; i++) {
        const Gabion__PackedExtent *packed = op->packed[i];

        if (!is_ino(packed->ino) || !is_range(packed->offset, packed->length) ||
            packed->length > 64 * 1024 * KIB) {
            return false;
        }
        size += packed->length;
    }
    return op->n_piece == 0 && op->object != NULL && is_object(op->object) &&
           size <= op->object->size && are_ids(op->old, op->n_old);
}

static bool is_move(const Gabion__MoveExtents *op)
{
    uint64_t size = 0;

    if (op->n_packed > 0) {
        return is_pack(op);
    }
    for (size_t i = 0; i < op->n_piece; i++) {
        const Gabion__MovedPiece *piece = op->piece[i];
        const Gabion__MovedPiece *before = i > 0 ? op->piece[i - 1] : NULL;

        if (!is_ino(piece->ino) || !is_range(piece->offset, piece->length) ||
            piece->old >= op->n_old || piece->length > 64 * 1024 * KIB ||
            piece->old_offset > 64 * 1024 * KIB - piece->length) {
            return false;
        }
        if (before != NULL &&
            (piece->ino < before->ino ||
             (piece->ino == before->ino &&
              piece->offset < before->offset + before->length))) {
            return false;
        }
        if (!op->has_offsets) {
            size += piece->length;
        } else if (size < piece->new_offset + piece->length) {
            size = piece->new_offset + piece->length;
        }
    }
    return op->object != NULL && is_object(op->object) &&
           op->object->size == size && are_ids(op->old, op->n_old);
}

static bool are_noted(const Gabion__SettleFiles *op)
{
    for (size_t i = 0; i < op->n_file; i++) {
        if (!is_ino(op->file[i]->ino)) {
            return false;
        }
    }
    return true;
}

static bool is_set_map(const Gabion__SetMap *op)
{
    Gabion__ClusterMap *map =
        gabion__cluster_map__unpack(NULL, op->map.len, op->map.data);
    bool is_right = map != NULL && wire_is_map(map) && op->version > 0 &&
                    map->version == op->version + 1;

    gabion__cluster_map__free_unpacked(map, NULL);
    return is_right;
}

static bool is_annotation(const ProtobufCBinaryData *annotation)
{
    return annotation->len <= 512 * KIB;
}

/* An absence has no inode number, and an inode has one. */
static bool is_condition(const Gabion__Condition *condition)
{
    return condition == NULL ||
           ((unsigned)condition->kind <= 2 &&
            ((unsigned)condition->kind == 2 ? is_ino(condition->ino)
                                            : condition->ino == 0) &&
            is_annotation(&condition->annotation));
}

static bool is_properties(const Gabion__FileProperties *properties)
{
    return properties->mode <= 07777 && properties->uid != UINT32_MAX &&
           properties->gid != UINT32_MAX &&
           is_annotation(&properties->annotation);
}

static bool is_publish(const Gabion__Publish *op)
{
    unsigned source = (unsigned)op->source;

    return is_ino(op->parent) && wire_is_name(&op->name) && is_ino(op->ino) &&
           is_condition(op->condition) && source <= 2 &&
           (op->properties != NULL ? is_properties(op->properties)
                                   : source == 2) &&
           (op->from_parent == 0 || (source == 2 && is_ino(op->from_parent) &&
                                     wire_is_name(&op->from_name))) &&
           (op->content == NULL ||
            (source == 0 && op->content->n_file == 1 &&
             op->content->file[0]->ino == op->ino && is_commit(op->content)));
}

static bool is_annotate(const Gabion__Annotate *op)
{
    return is_ino(op->ino) && is_annotation(&op->expected) &&
           is_annotation(&op->annotation) &&
           (op->set == NULL ||
            (is_set_attr(op->set) && op->set->ino == op->ino &&
             (op->set->valid & (8 | 64)) == 0));
}

static bool is_body(const Gabion__Op *op)
{
    switch (op->body_case) {
    case GABION__OP__BODY_CREATE:
        return is_create(op->create);
    case GABION__OP__BODY_LINK:
        return is_ino(op->link->ino) && is_ino(op->link->parent) &&
               wire_is_name(&op->link->name);
    case GABION__OP__BODY_UNLINK:
        return is_ino(op->unlink->parent) && wire_is_name(&op->unlink->name);
    case GABION__OP__BODY_RENAME:
        return is_rename(op->rename);
    case GABION__OP__BODY_SET_ATTR:
        return is_set_attr(op->set_attr);
    case GABION__OP__BODY_SET_XATTR:
        return is_ino(op->set_xattr->ino) &&
               is_xattr_name(&op->set_xattr->name) &&
               op->set_xattr->value.len <= 64 * KIB &&
               op->set_xattr->flags <= 2;
    case GABION__OP__BODY_REMOVE_XATTR:
        return is_ino(op->remove_xattr->ino) &&
               is_xattr_name(&op->remove_xattr->name);
    case GABION__OP__BODY_COMMIT_WRITES:
        return is_commit(op->commit_writes);
    case GABION__OP__BODY_ALLOCATE:
        return is_ino(op->allocate->ino) &&
               is_range(op->allocate->offset, op->allocate->length) &&
               in(op->allocate->how, 1, 4);
    case GABION__OP__BODY_CLONE:
        return is_ino(op->clone->source) && is_ino(op->clone->ino) &&
               is_range(op->clone->source_offset, op->clone->length) &&
               is_range(op->clone->offset, op->clone->length);
    case GABION__OP__BODY_OPEN_SESSION:
        return is_open(op->open_session);
    case GABION__OP__BODY_CLOSE_SESSION:
        return op->close_session != NULL;
    case GABION__OP__BODY_LEAP:
        return op->leap != NULL;
    case GABION__OP__BODY_MIGRATE:
        return op->migrate != NULL;
    case GABION__OP__BODY_RESERVE_INODES:
        return in(op->reserve_inodes->count, 1, 1048576);
    case GABION__OP__BODY_REAP_ORPHANS:
        return are_inos(op->reap_orphans->ino, op->reap_orphans->n_ino);
    case GABION__OP__BODY_TAKE_LEASE:
        return is_ino(op->take_lease->ino);
    case GABION__OP__BODY_GIVE_LEASES:
        return op->give_leases->n_ino <= 4096 &&
               are_inos(op->give_leases->ino, op->give_leases->n_ino);
    case GABION__OP__BODY_NOTE_READS:
        return op->note_reads->n_ino <= 4096 &&
               op->note_reads->n_atime_ns == op->note_reads->n_ino &&
               are_inos(op->note_reads->ino, op->note_reads->n_ino);
    case GABION__OP__BODY_NOTE_CLOSES:
        return op->note_closes->n_ino <= 4096 &&
               are_inos(op->note_closes->ino, op->note_closes->n_ino);
    case GABION__OP__BODY_LOCK_FILE:
        return is_ino(op->lock_file->ino) && op->lock_file->type <= 2 &&
               op->lock_file->last <= INT64_MAX &&
               op->lock_file->first <= op->lock_file->last;
    case GABION__OP__BODY_FORGET_OBJECTS:
        return are_ids(op->forget_objects->id, op->forget_objects->n_id);
    case GABION__OP__BODY_SET_MAP:
        return is_set_map(op->set_map);
    case GABION__OP__BODY_MARK_OBJECTS:
        return are_marked(op->mark_objects);
    case GABION__OP__BODY_SETTLE_OBJECTS:
        return can_change_members(op->settle_objects);
    case GABION__OP__BODY_SET_LAYOUT:
        return op->set_layout->pass != 0;
    case GABION__OP__BODY_REFUSE_OBJECTS:
        return are_ids(op->refuse_objects->id, op->refuse_objects->n_id);
    case GABION__OP__BODY_CLAIM_OBJECT:
        return in(op->claim_object->number, 1, ((uint64_t)1 << 56) - 1);
    case GABION__OP__BODY_MOVE_EXTENTS:
        return is_move(op->move_extents);
    case GABION__OP__BODY_SETTLE_FILES:
        return are_noted(op->settle_files);
    case GABION__OP__BODY_CREATE_DRAFT:
        return is_ino(op->create_draft->ino) &&
               is_policy(op->create_draft->policy);
    case GABION__OP__BODY_PUBLISH:
        return is_publish(op->publish);
    case GABION__OP__BODY_REMOVE:
        return is_ino(op->remove->parent) && wire_is_name(&op->remove->name) &&
               is_condition(op->remove->condition);
    case GABION__OP__BODY_ANNOTATE:
        return is_annotate(op->annotate);
    default:
        return false;
    }
}

/* Of objects that exist: is_commit() has been asked. */
static bool are_in_realm(const Gabion__CommitWrites *op,
                         const Gabion__FileWrite *file)
{
    for (size_t i = 0; i < file->n_extent; i++) {
        uint32_t number = file->extent[i]->object;
        struct object_id id;

        if (number == 0) {
            continue;
        }
        object_id_decode(op->object[number - 1]->id.data, &id);
        if (object_id_realm(&id) != ino_realm(file->ino)) {
            return false;
        }
    }
    return true;
}

/* Names and bytes stay in their realm. */
static bool is_in_realm(const Gabion__Op *op)
{
    bool is_right = true;

    switch (op->body_case) {
    case GABION__OP__BODY_CREATE:
        return S_ISDIR(op->create->mode) ||
               ino_realm(op->create->ino) == ino_realm(op->create->parent);
    case GABION__OP__BODY_LINK:
        return ino_realm(op->link->ino) == ino_realm(op->link->parent);
    case GABION__OP__BODY_RENAME:
        return ino_realm(op->rename->parent) ==
               ino_realm(op->rename->new_parent);
    case GABION__OP__BODY_CLONE:
        return ino_realm(op->clone->source) == ino_realm(op->clone->ino);
    case GABION__OP__BODY_COMMIT_WRITES:
        for (size_t i = 0; i < op->commit_writes->n_file; i++) {
            is_right = is_right && are_in_realm(op->commit_writes,
                                                op->commit_writes->file[i]);
        }
        return is_right;
    case GABION__OP__BODY_PUBLISH:
        return ino_realm(op->publish->ino) == ino_realm(op->publish->parent) &&
               (op->publish->from_parent == 0 ||
                ino_realm(op->publish->ino) ==
                    ino_realm(op->publish->from_parent)) &&
               (op->publish->content == NULL ||
                are_in_realm(op->publish->content,
                             op->publish->content->file[0]));
    default:
        return true;
    }
}

bool wire_is_submit(const Gabion__SubmitRequest *request)
{
    for (size_t i = 0; i < request->n_op; i++) {
        const Gabion__Op *op = request->op[i];
        bool is_free =
            op->session == 0 || op->body_case == GABION__OP__BODY_OPEN_SESSION;

        if (!is_body(op) || !is_in_realm(op) ||
            (!is_free && op->sequence <= op->acked)) {
            return false;
        }
        if (i > 0 && (op->session != request->op[i - 1]->session ||
                      op->sequence <= request->op[i - 1]->sequence)) {
            return false;
        }
    }
    return true;
}

/* --------------------------------------------------------------------- map */

static const Gabion__Node *find_node(const Gabion__ClusterMap *map, uint32_t id)
{
    for (size_t i = 0; i < map->n_node; i++) {
        if (map->node[i]->id == id) {
            return map->node[i];
        }
    }
    return NULL;
}

static bool are_nodes(const Gabion__ClusterMap *map)
{
    for (size_t i = 0; i < map->n_node; i++) {
        const Gabion__Node *node = map->node[i];

        if (!in(node->id, 1, 65535) || !in(node->weight, 1, 1000000) ||
            strrchr(node->address, ':') == NULL ||
            find_node(map, node->id) != node) {
            return false;
        }
        for (size_t j = 0; j < i; j++) {
            if (node->incarnation != 0 &&
                map->node[j]->incarnation == node->incarnation) {
                return false;
            }
        }
    }
    return map->n_node > 0;
}

/* Different nodes that exist. */
static bool are_replicas(const Gabion__ClusterMap *map,
                         const Gabion__Shard *shard)
{
    for (size_t i = 0; i < shard->n_replica; i++) {
        if (find_node(map, shard->replica[i]) == NULL) {
            return false;
        }
        for (size_t j = 0; j < i; j++) {
            if (shard->replica[j] == shard->replica[i]) {
                return false;
            }
        }
    }
    return in(shard->n_replica, 1, 15);
}

/* Slots 0..1023 once each, on nodes that exist. */
static bool are_shards(const Gabion__ClusterMap *map)
{
    for (uint32_t slot = 0; slot < 1024; slot++) {
        size_t n = 0;

        for (size_t i = 0; i < map->n_shard; i++) {
            n += in(slot, map->shard[i]->first_slot, map->shard[i]->last_slot);
        }
        if (n != 1) {
            return false;
        }
    }
    for (size_t i = 0; i < map->n_shard; i++) {
        if (map->shard[i]->id != i || map->shard[i]->last_slot >= 1024 ||
            !are_replicas(map, map->shard[i])) {
            return false;
        }
    }
    return map->n_shard <= 128;
}

static bool is_placement(const Gabion__ClusterMap *map)
{
    size_t width = map->placement_width;

    if (!in(width, map->policy->k + map->policy->m, map->n_node) ||
        !in(map->n_placement, 4096 * width, 32768 * width) ||
        map->n_placement % (4096 * width) != 0) {
        return false;
    }
    for (size_t i = 0; i < map->n_placement; i++) {
        if (find_node(map, map->placement[i]) == NULL) {
            return false;
        }
        for (size_t j = i - i % width; j < i; j++) {
            if (map->placement[i] == map->placement[j]) {
                return false;
            }
        }
    }
    return true;
}

bool wire_is_map(const Gabion__ClusterMap *map)
{
    const Gabion__Policy *policy = map->policy;

    return map->id != 0 && map->version != 0 && are_nodes(map) &&
           policy != NULL && is_coding(policy->k, policy->m, policy->unit) &&
           in(policy->min_write, policy->k, policy->k + policy->m) &&
           are_shards(map) && is_placement(map);
}

/* ------------------------------------------------------------- term checks */

bool wire_is_term_check(const Gabion__TermCheckRequest *request)
{
    return request->n_group <= 1024;
}

/* One of S_IFIFO .. S_IFSOCK and nothing else. */
static bool is_type(uint32_t type)
{
    return (type & 07777) == 0 && in(type >> 12, 1, 12) &&
           ((1u << (type >> 12)) & 012526) != 0;
}

bool wire_is_crossings(const Gabion__ListCrossingsReply *reply, uint64_t after)
{
    for (size_t i = 0; i < reply->n_name; i++) {
        const Gabion__CrossingName *name = reply->name[i];

        if (!is_ino(name->ino) || !is_ino(name->parent) ||
            !is_type(name->type) || name->cookie > INT64_MAX ||
            name->top > INT64_MAX) {
            return false;
        }
    }
    for (size_t i = 0; i < reply->n_inode; i++) {
        const Gabion__CrossingInode *inode = reply->inode[i];

        if (!is_ino(inode->ino) || !is_type(inode->type) ||
            inode->parent > INT64_MAX) {
            return false;
        }
    }
    for (size_t i = 0; i < reply->n_busy; i++) {
        if (!is_ino(reply->busy[i])) {
            return false;
        }
    }
    return in((uint64_t)(int64_t)reply->error, 0, 4095) &&
           (reply->next == 0 || reply->next > after);
}

bool wire_is_term_check_reply(const Gabion__TermCheckReply *reply, size_t n)
{
    if (reply->error != 0) {
        return in((uint64_t)(int64_t)reply->error, 1, 4095) &&
               reply->n_replica == 0 && reply->n_term == 0;
    }
    for (size_t i = 0; i < reply->n_term; i++) {
        if (reply->term[i] >> 63 != 0) {
            return false;
        }
    }
    return reply->n_replica == n && reply->n_term == n;
}

/* -------------------------------------------------------------- being found */

bool wire_is_find_extents(const Gabion__FindExtentsRequest *request)
{
    for (size_t i = 0; i < request->n_object; i++) {
        const ProtobufCBinaryData *id = &request->object[i];

        if (!wire_is_object_id(id) ||
            (i > 0 && memcmp(id[-1].data, id->data, 16) >= 0)) {
            return false;
        }
    }
    return in(request->n_object, 1, 1024) && request->ino <= INT64_MAX &&
           request->offset <= INT64_MAX;
}

bool wire_is_find_names(const Gabion__FindNamesRequest *request)
{
    for (size_t i = 0; i < request->n_ino; i++) {
        if (!is_ino(request->ino[i]) ||
            (i > 0 && request->ino[i] <= request->ino[i - 1])) {
            return false;
        }
    }
    return in(request->n_ino, 1, 1024) && request->parent <= INT64_MAX &&
           request->name.len <= 255;
}

static bool is_before(const ProtobufCBinaryData *a,
                      const ProtobufCBinaryData *b)
{
    size_t i = 0;

    while (i < a->len && i < b->len && a->data[i] == b->data[i]) {
        i++;
    }
    return i < b->len && (i == a->len || a->data[i] < b->data[i]);
}

bool wire_is_listing(const Gabion__ListByNameReply *reply, size_t limit)
{
    if (reply->error != 0) {
        return in((uint64_t)(int64_t)reply->error, 1, 4095);
    }
    for (size_t i = 0; i < reply->n_entry; i++) {
        const Gabion__InodeInfo *info = reply->entry[i];

        if (!wire_is_name(&info->name) || info->name.data[0] != 'n' ||
            info->attr == NULL || !is_ino(info->attr->ino) ||
            !is_annotation(&info->annotation) ||
            (i > 0 && !is_before(&reply->entry[i - 1]->name, &info->name))) {
            return false;
        }
    }
    return in(reply->n_entry, !reply->end, limit);
}
