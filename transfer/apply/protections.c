#include "transfer/apply/protections.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/file_flags.h"
#include "common/memory/arena.h"
#include "common/object/policy.h"
#include "proto/annotation.pb-c.h"

#include "client/annotation/record.h"

constexpr unsigned ANNOTATION_FORMAT = 1;

PROPERTY_ASSERT(PERMISSIONS, RESTORE, COPY);
PROPERTY_ASSERT(PERMISSIONS, ROLLBACK, COPY);
PROPERTY_ASSERT(OTHER_FLAGS, RESTORE, COPY);
PROPERTY_ASSERT(OTHER_FLAGS, ROLLBACK, COPY);
PROPERTY_ASSERT(BIRTH, RESTORE, COPY);
PROPERTY_ASSERT(BIRTH, ROLLBACK, COPY);

/* Whether the present value stays. `is_weaker` compares it with the snapshot's.
 */
static bool stays(const struct protections *merge,
                  enum property property,
                  bool is_weaker)
{
    enum property_rule rule = property_rule(property, merge->at);

    assert(rule != PROPERTY_RULE_NONE && rule != PROPERTY_RULE_REFUSE);
    return rule == PROPERTY_RULE_STRONGER ? !is_weaker
                                          : rule != PROPERTY_RULE_COPY;
}

/* ---------------------------------------------------------------- policies */

/* A cold policy goes wherever its hot policy goes. */
PROPERTY_ASSERT(TIERS, RESTORE, COPY);
PROPERTY_ASSERT(TIERS, ROLLBACK, STRONGER);

static uint32_t coding_of(const struct protections *merge, uint32_t policy)
{
    return policy != 0 ? policy & ~POLICY_ENCRYPTED : merge->default_policy;
}

uint32_t protections_merge_policy(struct protections *merge, uint32_t wanted)
{
    uint32_t present =
        merge->present != nullptr ? merge->present->attr->policy : wanted;
    bool is_weaker = policy_least_m(coding_of(merge, present)) <
                     policy_least_m(coding_of(merge, wanted));
    uint32_t result =
        stays(merge, PROPERTY_POLICY, is_weaker) ? present : wanted;
    bool encrypts =
        ((present | merge->inherited_policy) & POLICY_ENCRYPTED) != 0;
    bool was_encrypted = (wanted & POLICY_ENCRYPTED) != 0;

    if (!stays(merge, PROPERTY_ENCRYPTION, !encrypts)) {
        encrypts = was_encrypted;
    }
    merge->is_kept[PROPERTY_POLICY] = policy_hot(coding_of(merge, result)) !=
                                      policy_hot(coding_of(merge, wanted));
    merge->is_kept[PROPERTY_TIERS] =
        (result ^ policy_hot(result)) != (wanted ^ policy_hot(wanted));
    merge->is_kept[PROPERTY_ENCRYPTION] = encrypts != was_encrypted;
    return encrypts ? policy_encrypt(coding_of(merge, result))
                    : result & ~POLICY_ENCRYPTED;
}

/* ----------------------------------------------------------------- buckets */

/* Copy the settings that belong to a property. */
static void copy_settings(enum property property,
                          const Gabion__S3__Bucket *from,
                          Gabion__S3__Bucket *to)
{
    switch (property) {
    case PROPERTY_ENCRYPTION:
        to->encrypts = from->encrypts;
        to->has_bucket_key = from->has_bucket_key;
        break;
    case PROPERTY_BUCKET_OWNER:
        to->acl = from->acl;
        to->ownership = from->ownership;
        break;
    case PROPERTY_BUCKET_POLICY:
        to->policy = from->policy;
        to->cors = from->cors;
        to->has_public_access_block = from->has_public_access_block;
        to->public_access_block = from->public_access_block;
        break;
    case PROPERTY_VERSIONING:
        to->versioning = from->versioning;
        break;
    case PROPERTY_LIFECYCLE:
        to->lifecycle = from->lifecycle;
        break;
    case PROPERTY_NOTIFICATIONS:
        to->notification = from->notification;
        break;
    case PROPERTY_OBJECT_LOCK:
        to->object_lock = from->object_lock;
        break;
    default:
        break;
    }
}

static bool is_weaker_setting(enum property property,
                              const Gabion__S3__Bucket *a,
                              const Gabion__S3__Bucket *b)
{
    switch (property) {
    case PROPERTY_ENCRYPTION:
        return !a->encrypts && b->encrypts;
    case PROPERTY_VERSIONING:
        return a->versioning == GABION__S3__BUCKET__VERSIONING__UNVERSIONED ||
               b->versioning == GABION__S3__BUCKET__VERSIONING__ENABLED;
    case PROPERTY_OBJECT_LOCK:
        return a->object_lock == nullptr;
    default:
        return false;
    }
}

/* The settings of a property as bytes, without the progress of lifecycle rules.
 */
static ProtobufCBinaryData pack_settings(struct arena *arena,
                                         enum property property,
                                         const Gabion__S3__Bucket *bucket)
{
    Gabion__S3__Lifecycle rules = GABION__S3__LIFECYCLE__INIT;
    ProtobufCBinaryData bytes;
    Gabion__S3__Bucket part;

    gabion__s3__bucket__init(&part);
    copy_settings(property, bucket, &part);
    if (part.lifecycle != nullptr) {
        rules.rules = part.lifecycle->rules;
        rules.n_rules = part.lifecycle->n_rules;
        part.lifecycle = &rules;
    }
    bytes.data =
        arena_alloc(arena, gabion__s3__bucket__get_packed_size(&part) + 1);
    bytes.len = gabion__s3__bucket__pack(&part, bytes.data);
    return bytes;
}

static ProtobufCBinaryData pack_rule(struct arena *arena,
                                     const Gabion__S3__LifecycleRule *rule)
{
    uint8_t *data = arena_alloc(
        arena, gabion__s3__lifecycle_rule__get_packed_size(rule) + 1);

    return (ProtobufCBinaryData){ gabion__s3__lifecycle_rule__pack(rule, data),
                                  data };
}

static bool is_equal(ProtobufCBinaryData a, ProtobufCBinaryData b)
{
    return a.len == b.len && memcmp(a.data, b.data, a.len) == 0;
}

static bool has_rule(const Gabion__S3__Lifecycle *lifecycle,
                     const Gabion__S3__LifecycleRule *rule)
{
    struct arena arena = { 0 };
    ProtobufCBinaryData wanted = pack_rule(&arena, rule);
    bool is_found = false;

    for (size_t i = 0; !is_found && i < lifecycle->n_rules; i++) {
        is_found = is_equal(wanted, pack_rule(&arena, lifecycle->rules[i]));
    }
    arena_close(&arena);
    return is_found;
}

/* Every rule deletes, so fewer protect more. Reduce `present` to the rules that
 * `old` has too, and return it. NULL stands for no rules. */
static Gabion__S3__Lifecycle *common_rules(Gabion__S3__Lifecycle *present,
                                           const Gabion__S3__Lifecycle *old)
{
    size_t n = 0;

    if (present == nullptr || old == nullptr) {
        return nullptr;
    }
    for (size_t i = 0; i < present->n_rules; i++) {
        if (has_rule(old, present->rules[i])) {
            present->rules[n++] = present->rules[i];
        }
    }
    if (n < present->n_rules) {
        present->n_rules = n;
        present->generation++; /* ends a pass that uses the others */
    }
    return n > 0 ? present : nullptr;
}

static uint64_t owner_of(const Gabion__S3__Acl *acl)
{
    return acl != nullptr ? acl->owner : 0;
}

/* The directory's owner and mode are part of a bucket's ACL. */
static void keep_owner(const Gabion__Attr *live, struct stream_inode *wanted)
{
    wanted->uid = live->uid;
    wanted->gid = live->gid;
    wanted->mode &= live->mode | S_IRWXU;
}

/* Change the snapshot's `bucket` and `wanted`. Another user's bucket of the
 * same name has no say in who gets the old data. */
static void merge_bucket(struct protections *merge,
                         struct arena *arena,
                         const Gabion__S3__Bucket *present,
                         Gabion__S3__Bucket *bucket,
                         struct stream_inode *wanted)
{
    const Gabion__Attr *live = merge->present->attr;
    bool has_other_uid =
        owner_of(present->acl) == 0 && live->uid != wanted->uid;

    merge->revives_bucket =
        !merge->is_same_inode &&
        (has_other_uid || owner_of(present->acl) != owner_of(bucket->acl));
    for (enum property property = 0; property < PROPERTIES; property++) {
        ProtobufCBinaryData now = pack_settings(arena, property, present);
        ProtobufCBinaryData old = pack_settings(arena, property, bucket);
        bool differs = !is_equal(now, old) ||
                       (property == PROPERTY_BUCKET_OWNER && has_other_uid);

        if (merge->revives_bucket &&
            property_rule(property, merge->at) != PROPERTY_RULE_STRONGER) {
            continue;
        }
        if (!differs || stays(merge, property,
                              is_weaker_setting(property, present, bucket))) {
            copy_settings(property, present, bucket);
            merge->is_kept[property] |= differs;
        }
    }
    if (merge->is_kept[PROPERTY_BUCKET_OWNER]) {
        keep_owner(live, wanted);
    }
}

/* ----------------------------------------------------------------- objects */

static uint32_t permissions_of(const Gabion__S3__Acl *acl,
                               const Gabion__S3__Grant *grantee)
{
    uint32_t permissions = 0;

    for (size_t i = 0; acl != nullptr && i < acl->n_grant; i++) {
        if (acl->grant[i]->group == grantee->group &&
            acl->grant[i]->user == grantee->user) {
            permissions |= acl->grant[i]->permission;
        }
    }
    return permissions;
}

/* Remove the grants to others than the owner that `present` lacks. Returns
 * whether there were any. */
static bool drop_revoked(const Gabion__S3__Acl *present, Gabion__S3__Acl *acl)
{
    size_t n = acl->n_grant;

    acl->n_grant = 0;
    for (size_t i = 0; i < n; i++) {
        Gabion__S3__Grant *grant = acl->grant[i];

        if ((grant->group == 0 && grant->user == acl->owner) ||
            (grant->permission & ~permissions_of(present, grant)) == 0) {
            acl->grant[acl->n_grant++] = grant;
        }
    }
    return acl->n_grant < n;
}

/* Returns the resulting record. `old` may be NULL. A locked version keeps its
 * identity, which the gateway may have recorded only when it locked it. */
static Gabion__S3__Object *merge_object(struct protections *merge,
                                        Gabion__S3__Object *present,
                                        Gabion__S3__Object *old,
                                        struct stream_inode *wanted)
{
    const Gabion__Attr *live = merge->present->attr;

    if (old != nullptr && old->acl != nullptr &&
        stays(merge, PROPERTY_OBJECT_ACL, false) &&
        drop_revoked(present->acl, old->acl)) {
        merge->is_kept[PROPERTY_OBJECT_ACL] = true;
        wanted->mode &= live->mode | ~(uint32_t)S_IRWXO;
        if (old->admission != nullptr) {
            old->admission->mode &= live->mode | ~(uint32_t)S_IRWXO;
        }
    }
    if (!merge->is_in_place || !live->is_retained || !S_ISREG(live->mode)) {
        return old;
    }
    record_renew(present, (struct record_bytes){
                              live->ino, merge->present->content_version });
    present->content_version = STREAM_CONTENT_VERSION;
    present->acl = old != nullptr ? old->acl : nullptr;
    present->admission = old != nullptr ? old->admission : nullptr;
    present->tags = old != nullptr ? old->tags : nullptr;
    present->n_tags = old != nullptr ? old->n_tags : 0;
    return present;
}

/* ------------------------------------------------------------- annotations */

/* Returns an empty annotation for no bytes, and NULL for an unknown format. */
static Gabion__S3__Annotation *unpack(struct arena *arena,
                                      ProtobufCBinaryData bytes)
{
    Gabion__S3__Annotation *annotation = arena_unpack(
        arena, &gabion__s3__annotation__descriptor, bytes.data, bytes.len);

    if (annotation != nullptr && bytes.len == 0) {
        annotation->format = ANNOTATION_FORMAT;
    }
    return annotation != nullptr && annotation->format == ANNOTATION_FORMAT
               ? annotation
               : nullptr;
}

static int replace_annotation(struct properties *wanted,
                              const Gabion__S3__Annotation *annotation)
{
    ProtobufCBinaryData *bytes = &wanted->inode.annotation;
    uint8_t *data = malloc(gabion__s3__annotation__get_packed_size(annotation));

    if (data == nullptr) {
        return -ENOMEM;
    }
    free(bytes->data);
    wanted->size -= bytes->len;
    *bytes =
        (ProtobufCBinaryData){ gabion__s3__annotation__pack(annotation, data),
                               data };
    wanted->size += bytes->len;
    return 0;
}

static int merge_annotation(struct protections *merge,
                            struct arena *arena,
                            struct properties *wanted)
{
    Gabion__S3__Annotation *old = unpack(arena, wanted->inode.annotation);
    const Gabion__S3__Annotation *present =
        merge->present != nullptr &&
                merge->present->attr->ino != FILESYSTEM_ROOT
            ? unpack(arena, merge->present->annotation)
            : nullptr;

    merge->revives_bucket = old != nullptr && old->bucket != nullptr;
    if (old == nullptr || present == nullptr) {
        return 0;
    }
    if (present->bucket != nullptr &&
        property_rule(PROPERTY_LIFECYCLE, merge->at) ==
            PROPERTY_RULE_STRONGER) {
        present->bucket->lifecycle = common_rules(
            present->bucket->lifecycle,
            old->bucket != nullptr ? old->bucket->lifecycle : nullptr);
    }
    if (present->bucket != nullptr && old->bucket != nullptr) {
        merge_bucket(merge, arena, present->bucket, old->bucket,
                     &wanted->inode);
    } else if (present->bucket != nullptr &&
               stays(merge, PROPERTY_BUCKET_POLICY, false)) {
        old->bucket = present->bucket;
        merge->is_kept[PROPERTY_BUCKET_POLICY] = true;
        keep_owner(merge->present->attr, &wanted->inode);
    }
    if (present->object != nullptr) {
        old->object =
            merge_object(merge, present->object, old->object, &wanted->inode);
    }
    return old->bucket != nullptr || old->object != nullptr
               ? replace_annotation(wanted, old)
               : 0;
}

/* A protected inode cannot be replaced, so it passes no flags to another. */
static void merge_flags(struct protections *merge, struct stream_inode *wanted)
{
    if (merge->present != nullptr && merge->is_in_place &&
        stays(merge, PROPERTY_PROTECTION, false)) {
        uint32_t added = merge->present->attr->file_flags &
                         FILE_FLAGS_PROTECTING & ~wanted->file_flags;

        wanted->file_flags |= added;
        merge->is_kept[PROPERTY_PROTECTION] = added != 0;
    }
}

int protections_merge(struct protections *merge, struct properties *wanted)
{
    struct arena arena = { 0 };
    int rc;

    wanted->inode.policy =
        protections_merge_policy(merge, wanted->inode.policy);
    merge_flags(merge, &wanted->inode);
    rc = merge_annotation(merge, &arena, wanted);
    arena_close(&arena);
    return rc;
}
