#include "gateway/access/s3_acl.h"

#include <string.h>

#include "gateway/access/owner.h"
#include "gateway/auth/users.h"

const char *const s3_acl_block_names[] = { "BlockPublicAcls",
                                           "IgnorePublicAcls",
                                           "BlockPublicPolicy",
                                           "RestrictPublicBuckets", nullptr };

/* Find the id under which a grantee is stored. */
static enum s3_error resolve(struct s3_request *request,
                             const struct bucket *bucket,
                             const struct grant *grant,
                             uint64_t owner,
                             uint64_t *ret_user)
{
    const struct user *user;

    *ret_user = grant->grantee == GRANTEE_OWNER ? owner : OWNER_OF_BUCKET;
    if (grant->grantee != GRANTEE_USER ||
        strcmp(grant->name, owner_name(request, bucket, OWNER_OF_BUCKET)) ==
            0) {
        return S3_OK;
    }
    user = users_find_name(request, grant->name);
    if (user == nullptr) {
        return s3_fail(request, S3_INVALID_ARGUMENT, "No such user: %s",
                       grant->name);
    }
    *ret_user = user->id;
    return S3_OK;
}

/* Whether the grants are FULL_CONTROL for the owner and nothing else. */
static bool is_private(const Gabion__S3__Acl *acl, uint64_t owner)
{
    return acl->n_grant == 1 && acl->grant[0]->group == GRANTEE_USER &&
           acl->grant[0]->user == owner &&
           acl->grant[0]->permission == PERMISSION_FULL_CONTROL;
}

static enum s3_error set_grants(struct s3_request *request,
                                const struct bucket *bucket,
                                const struct grants *grants,
                                uint64_t owner,
                                Gabion__S3__Acl *acl)
{
    acl->n_grant = 0;
    acl->grant =
        ARENA_NEW(request->arena, Gabion__S3__Grant *, grants->n_items);
    for (size_t i = 0; i < grants->n_items; i++) {
        const struct grant *grant = &grants->items[i];
        Gabion__S3__Grant *stored =
            ARENA_NEW(request->arena, Gabion__S3__Grant, 1);
        enum s3_error error;

        /* A canned ACL does not list the owner twice. */
        if (grant->grantee == GRANTEE_BUCKET_OWNER &&
            owner == OWNER_OF_BUCKET) {
            continue;
        }
        gabion__s3__grant__init(stored);
        error = resolve(request, bucket, grant, owner, &stored->user);
        if (error != S3_OK) {
            return error;
        }
        if (grants_group_uri(grant->grantee) != nullptr) {
            stored->group = grant->grantee;
        }
        stored->permission = grant->permission;
        acl->grant[acl->n_grant++] = stored;
    }
    acl->explicit_grants = grants->is_given && !is_private(acl, owner);
    if (!acl->explicit_grants) {
        acl->n_grant = 0;
    }
    return S3_OK;
}

enum s3_error s3_acl_set(struct s3_request *request,
                         const struct bucket *bucket,
                         const struct grants *grants,
                         Gabion__S3__Acl *acl)
{
    uint64_t owner =
        acl == bucket->settings->acl ? OWNER_OF_BUCKET : acl->owner;
    enum s3_error error;

    if (grants->owner != nullptr) {
        const char *name = owner_name(request, bucket, owner);

        if (name == nullptr || strcmp(name, grants->owner) != 0) {
            return s3_fail(request, S3_ACCESS_DENIED,
                           "An ACL cannot change the owner.");
        }
    }
    error = set_grants(request, bucket, grants, owner, acl);
    /* Where ACLs are disabled, the caller has a more precise error. */
    if (error == S3_OK && s3_acl_is_public(acl) &&
        bucket->settings->ownership != OWNERSHIP_BUCKET_OWNER_ENFORCED &&
        (bucket->settings->public_access_block & BLOCK_PUBLIC_ACLS) != 0) {
        return s3_fail(
            request, S3_ACCESS_DENIED,
            "The bucket blocks public ACLs: see its public access block.");
    }
    return error;
}

static bool names_user(const Gabion__S3__Grant *grant,
                       const struct user *user,
                       bool is_bucket_owner)
{
    switch (grant->group) {
    case GRANTEE_USER:
        if (user_has_policy(user)) {
            return false;
        }
        return grant->user == OWNER_OF_BUCKET ? is_bucket_owner
                                              : user_has_id(user, grant->user);
    case GRANTEE_ALL_USERS:
        return true;
    case GRANTEE_AUTHENTICATED_USERS:
        return user != nullptr;
    default:
        return false;
    }
}

bool s3_acl_grants(const struct s3_request *request,
                   const struct bucket *bucket,
                   const Gabion__S3__Acl *acl,
                   bool is_bucket_owner,
                   enum permission permission)
{
    bool ignores_groups =
        (bucket->settings->public_access_block & IGNORE_PUBLIC_ACLS) != 0;

    if (bucket->settings->ownership == OWNERSHIP_BUCKET_OWNER_ENFORCED) {
        return false;
    }
    for (size_t i = 0; i < acl->n_grant; i++) {
        const Gabion__S3__Grant *grant = acl->grant[i];

        if ((grant->permission & permission) != 0 &&
            (grant->group == GRANTEE_USER || !ignores_groups) &&
            names_user(grant, request->user, is_bucket_owner)) {
            return true;
        }
    }
    return false;
}

bool s3_acl_is_public(const Gabion__S3__Acl *acl)
{
    for (size_t i = 0; i < acl->n_grant; i++) {
        if (acl->grant[i]->group != GRANTEE_USER) {
            return true;
        }
    }
    return false;
}

bool s3_acl_is_shared(const Gabion__S3__Acl *acl)
{
    for (size_t i = 0; i < acl->n_grant; i++) {
        if (acl->grant[i]->user != OWNER_OF_BUCKET) {
            return true;
        }
    }
    return s3_acl_is_public(acl);
}

bool s3_acl_shares_with_others(const Gabion__S3__Acl *acl)
{
    for (size_t i = 0; i < acl->n_grant; i++) {
        if (acl->grant[i]->user != OWNER_OF_BUCKET &&
            acl->grant[i]->user != acl->owner) {
            return true;
        }
    }
    return s3_acl_is_public(acl);
}

static bool grants_to_all(const Gabion__S3__Acl *acl,
                          enum permission permission)
{
    for (size_t i = 0; i < acl->n_grant; i++) {
        if (acl->grant[i]->group == GRANTEE_ALL_USERS &&
            (acl->grant[i]->permission & permission) != 0) {
            return true;
        }
    }
    return false;
}

/* WRITE has no meaning for an object. */
mode_t s3_acl_file_mode(const Gabion__S3__Acl *acl)
{
    return grants_to_all(acl, PERMISSION_READ) ? 0644 : 0600;
}

mode_t s3_acl_bucket_mode(const Gabion__S3__Acl *acl)
{
    return 0700 | (grants_to_all(acl, PERMISSION_READ) ? 0055 : 0) |
           (grants_to_all(acl, PERMISSION_WRITE) ? 0033 : 0);
}

static enum s3_error keep_settings(struct s3_request *, struct bucket *, void *)
{
    return S3_OK;
}

enum s3_error s3_acl_mark_bucket(struct s3_request *request,
                                 const Gabion__S3__Acl *acl)
{
    return acl->n_grant > 0 && request->bucket->settings->created_ns == 0
               ? bucket_update(request, keep_settings, nullptr)
               : S3_OK;
}
