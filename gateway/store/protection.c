#include "gateway/store/protection.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/acl.h"
#include "common/object/policy.h"

#include "gateway/store/store.h"
#include "gateway/store/tree.h"

/* -------------------------------------------------------------- encryption */

bool protection_is_encrypted(const struct fs_info *info)
{
    return policy_is_encrypted(info->policy);
}

enum s3_error protection_admit_encryption(struct s3_request *request)
{
    struct errmsg msg = { "" };
    int rc = fs_whole_admit_encryption(request->store->client, &msg);

    if (rc == -EKEYREJECTED) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "An administrator must enable encryption (%s).",
                       msg.text);
    }
    if (rc == -ENOKEY) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "The cluster has no encryption key. An administrator "
                       "must give all nodes the same key file (%s).",
                       msg.text);
    }
    return s3_fail_errno(request, rc);
}

int protection_encrypt_draft(struct client *client, struct fs_draft *draft)
{
    return fs_draft_set_policy(
        draft, fs_whole_encrypted_policy(client, fs_draft_policy(draft)));
}

int protection_encrypt(struct client *client, const struct fs_info *info)
{
    if (protection_is_encrypted(info)) {
        return 0;
    }
    return fs_whole_set_policy(client, info->ino,
                               fs_whole_encrypted_policy(client, info->policy));
}

/* ------------------------------------------------------------- new inodes */

int protection_get_acl(struct arena *arena,
                       struct client *client,
                       const struct fs_info *info,
                       enum fs_acl_kind kind,
                       struct fs_acl *ret_acl)
{
    int rc = fs_whole_get_acl(client, info, kind, ret_acl);

    if (ret_acl->data != nullptr) {
        arena_defer(arena, free, ret_acl->data);
    }
    return rc;
}

int protection_inherit(struct arena *arena,
                       struct client *client,
                       uint64_t directory,
                       struct fs_draft *draft,
                       struct fs_properties *properties)
{
    struct fs_acl acl = { 0 };
    struct fs_info parent;
    int rc = fs_whole_stat(client, directory, &parent);

    if (rc == 0 && protection_is_encrypted(&parent) &&
        !policy_is_encrypted(fs_draft_policy(draft))) {
        rc = fs_draft_set_policy(draft, parent.policy);
    }
    if (rc == 0) {
        rc = protection_get_acl(arena, client, &parent, FS_ACL_DEFAULT, &acl);
    }
    if ((parent.mode & S_ISGID) != 0) {
        properties->gid = parent.gid;
        properties->mode |= parent.mode & (S_IRGRP | S_IWGRP);
    }
    if (acl.size > 0) {
        properties->mode = acl_inherit(acl.data, acl.size, DEFFILEMODE);
        if (!acl_is_minimal(acl.data, acl.size)) {
            properties->acl = acl;
        }
    }
    fs_info_clear(&parent);
    return rc;
}

int protection_get_shared(struct client *client,
                          const struct fs_info *directory,
                          mode_t *ret_mode)
{
    mode_t mode = (directory->mode & S_ISGID) != 0 ? directory->mode : 0;
    struct fs_acl acl;
    int rc = fs_whole_get_acl(client, directory, FS_ACL_DEFAULT, &acl);

    if (acl.size > 0) {
        mode = acl_mode(acl.data, acl.size);
    }
    *ret_mode = mode & (S_IRGRP | S_IWGRP);
    free(acl.data);
    return rc;
}

static mode_t directory_mode(const struct fs_info *parent, struct fs_acl acl)
{
    mode_t setgid = parent->mode & S_ISGID;

    if (acl.size > 0) {
        return setgid | acl_mode(acl.data, acl.size);
    }
    if (setgid == 0) {
        return TREE_DIRECTORY_MODE;
    }
    return setgid | (parent->mode & S_IRWXG) |
           (TREE_DIRECTORY_MODE & (S_IRWXU | S_IRWXO));
}

int protection_of_directory(struct client *client,
                            const struct fs_info *parent,
                            struct fs_properties *properties)
{
    struct fs_acl acl;
    int rc = fs_whole_get_acl(client, parent, FS_ACL_DEFAULT, &acl);

    properties->mode = directory_mode(parent, acl);
    if ((parent->mode & S_ISGID) != 0) {
        properties->gid = parent->gid;
    }
    free(acl.data);
    return rc;
}

/* ----------------------------------------------------------------- pruning */

/* Errors: -ENOTEMPTY the directory's ACL is another one */
static int check_acl(struct client *client,
                     const struct fs_info *directory,
                     enum fs_acl_kind kind,
                     struct fs_acl expected)
{
    struct fs_acl acl;
    int rc = fs_whole_get_acl(client, directory, kind, &acl);

    if (rc == 0 &&
        (acl.size != expected.size ||
         (acl.size > 0 && memcmp(acl.data, expected.data, acl.size) != 0))) {
        rc = -ENOTEMPTY;
    }
    free(acl.data);
    return rc;
}

/* Errors: -ENOTEMPTY the xattrs are not those that `inherited`, the parent's
 * default ACL, gives to a new directory */
static int check_xattrs(struct client *client,
                        const struct fs_info *directory,
                        struct fs_acl inherited)
{
    int rc;

    if (inherited.size == 0) {
        return directory->has_xattrs ? -ENOTEMPTY : 0;
    }
    rc = directory->attr_version == 0
             ? check_acl(client, directory, FS_ACL_DEFAULT, inherited)
             : -ENOTEMPTY;
    if (acl_is_minimal(inherited.data, inherited.size)) {
        inherited.size = 0;
    }
    return rc != 0 ? rc
                   : check_acl(client, directory, FS_ACL_ACCESS, inherited);
}

static bool has_own_policy(const struct fs_info *directory,
                           const struct fs_info *parent)
{
    return directory->policy != parent->policy &&
           (directory->policy != 0 || !protection_is_encrypted(parent));
}

static bool has_own_owner(const struct fs_info *directory,
                          const struct fs_info *parent,
                          const Gabion__S3__Annotation *annotation)
{
    const Gabion__S3__Owner *creator = annotation->creator;

    if (!annotation->is_implicit) {
        return directory->uid != parent->uid || directory->gid != parent->gid;
    }
    return creator != nullptr ? directory->uid != creator->uid ||
                                    directory->gid != creator->gid
                              : directory->attr_version != 0;
}

/* Errors: -ENOTEMPTY the directory has its own owner, mode or xattrs */
static int check_permissions(struct client *client,
                             const struct fs_info *parent,
                             const struct fs_info *directory,
                             const Gabion__S3__Annotation *annotation)
{
    struct fs_acl acl = { 0 };
    int rc = fs_whole_get_acl(client, parent, FS_ACL_DEFAULT, &acl);
    /* A mount's directory may also follow the umask that its parent had. */
    bool has_own_mode =
        (directory->mode & ALLPERMS) != directory_mode(parent, acl) &&
        (annotation->is_implicit || directory->mode != parent->mode);

    if (rc == 0 &&
        (has_own_owner(directory, parent, annotation) || has_own_mode)) {
        rc = -ENOTEMPTY;
    }
    if (rc == 0) {
        rc = check_xattrs(client, directory, acl);
    }
    free(acl.data);
    return rc;
}

/* Errors: -ENOTEMPTY the directory has its own value of the property */
static int check_property(struct client *client,
                          const struct fs_info *parent,
                          const struct fs_info *directory,
                          const Gabion__S3__Annotation *annotation,
                          enum property property)
{
    bool has_own = false;

    switch (property) {
    case PROPERTY_PERMISSIONS:
        return check_permissions(client, parent, directory, annotation);
    case PROPERTY_POLICY:
    case PROPERTY_TIERS:
    case PROPERTY_ENCRYPTION:
        has_own = has_own_policy(directory, parent);
        break;
    case PROPERTY_VOLUME:
    case PROPERTY_MIRROR: /* its target is a volume */
        has_own = ino_realm(directory->ino) != ino_realm(parent->ino);
        break;
    case PROPERTY_BUCKET_OWNER:
    case PROPERTY_BUCKET_POLICY:
    case PROPERTY_VERSIONING:
    case PROPERTY_LIFECYCLE:
    case PROPERTY_NOTIFICATIONS:
    case PROPERTY_OBJECT_LOCK:
        has_own = annotation->bucket != nullptr;
        break;
    case PROPERTY_OBJECT_ACL:
        has_own = annotation->object != nullptr;
        break;
    case PROPERTY_QUOTA: /* these three are left to protection_check_rules() */
    case PROPERTY_TRASH_RULE:
    case PROPERTY_SCHEDULE:
    case PROPERTY_RETENTION: /* only files have these two */
    case PROPERTY_LEGAL_HOLD:
    case PROPERTY_PROTECTION: /* the shard refuses the removal */
    case PROPERTY_OTHER_FLAGS:
    case PROPERTY_BIRTH:
    case PROPERTIES:
        break;
    }
    return has_own ? -ENOTEMPTY : 0;
}

static bool prevents_pruning(enum property property)
{
    return property_rule(property, PROPERTY_AT_PRUNE) == PROPERTY_RULE_REFUSE;
}

int protection_check_rules(struct client *client,
                           uint64_t directory,
                           enum property *ret_property)
{
    static const enum property rules[] = { PROPERTY_QUOTA, PROPERTY_TRASH_RULE,
                                           PROPERTY_SCHEDULE };

    for (size_t i = 0; i < sizeof rules / sizeof *rules; i++) {
        bool has_own = false;
        int rc = prevents_pruning(rules[i])
                     ? fs_whole_has_rule(client, directory, rules[i], &has_own)
                     : 0;

        if (rc != 0) {
            return rc;
        }
        if (has_own) {
            *ret_property = rules[i];
            return -ENOTEMPTY;
        }
    }
    return 0;
}

int protection_check_ordinary(struct client *client,
                              uint64_t parent,
                              const struct fs_info *directory,
                              const Gabion__S3__Annotation *annotation)
{
    struct fs_info above;
    int rc = fs_whole_stat(client, parent, &above);

    for (enum property property = 0; rc == 0 && property < PROPERTIES;
         property++) {
        if (prevents_pruning(property)) {
            rc =
                check_property(client, &above, directory, annotation, property);
        }
    }
    fs_info_clear(&above);
    return rc;
}
