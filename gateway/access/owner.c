#include "gateway/access/owner.h"

#include <errno.h>
#include <string.h>

#include "cluster/map/s3_owner.h"

#include "gateway/auth/users.h"
#include "gateway/http/text.h"

static const char *const ownership_names[] = {
    [OWNERSHIP_OBJECT_WRITER] = "ObjectWriter",
    [OWNERSHIP_BUCKET_OWNER_PREFERRED] = "BucketOwnerPreferred",
    [OWNERSHIP_BUCKET_OWNER_ENFORCED] = "BucketOwnerEnforced",
};

enum ownership ownership_parse(const char *name)
{
    enum ownership ownership = OWNERSHIP_BUCKET_OWNER_ENFORCED;

    while (ownership != OWNERSHIP_NOT_SET &&
           strcmp(name, ownership_names[ownership]) != 0) {
        ownership--;
    }
    return ownership;
}

const char *ownership_name(enum ownership ownership)
{
    return ownership <= OWNERSHIP_BUCKET_OWNER_ENFORCED
               ? ownership_names[ownership]
               : nullptr;
}

/* Join the names of `directory` and a rest to "/NAME/NAME/REST". Two results
 * with empty rests are prefixes of each other if one contains the other. */
static const char *join(struct arena *arena,
                        const char *directory,
                        const char *rest)
{
    struct text path = { .arena = arena };

    text_add_char(&path, '/');
    for (directory += strspn(directory, "/"); *directory != '\0';
         directory += strspn(directory, "/")) {
        size_t size = strcspn(directory, "/");

        text_add_bytes(&path, directory, size);
        text_add_char(&path, '/');
        directory += size;
    }
    text_add(&path, rest);
    return text_get(&path);
}

static const char *user_path(const struct s3_request *request)
{
    return join(request->arena, request->user->path, "");
}

static const char *key_path(const struct s3_request *request,
                            const char *bucket_name,
                            const char *key)
{
    return join(request->arena, request->store->path,
                arena_printf(request->arena, "%s/%s", bucket_name, key));
}

bool owner_is_confined(const struct s3_request *request)
{
    const struct user *user = request->user;

    return user != nullptr &&
           (user->path[0] != '\0' || (request->admin != nullptr &&
                                      strcmp(user->name, request->admin) == 0));
}

/* The comparison is by name. That suffices because the store refuses keys with
 * "..", and follows no symbolic link. */
bool owner_path_contains(const struct s3_request *request,
                         const char *bucket_name,
                         const char *prefix)
{
    return text_starts_with(
        key_path(request, bucket_name, prefix != nullptr ? prefix : ""),
        user_path(request));
}

bool owner_path_is_in(const struct s3_request *request, const char *bucket_name)
{
    return text_starts_with(user_path(request),
                            key_path(request, bucket_name, ""));
}

enum s3_error owner_check_name(struct s3_request *request,
                               const char *bucket_name)
{
    const char *path = join(request->arena, request->store->path, bucket_name);

    if (strcmp(request->user->path, path) == 0 ||
        users_find_within(request, path) == nullptr) {
        return S3_OK;
    }
    return S3_BUCKET_ALREADY_EXISTS;
}

/* Whether the directory at the user's path is the original, or was recreated
 * for the user. `creator` is as in the Acl of a bucket. */
static bool is_own_directory(struct s3_request *request,
                             const struct fs_info *info,
                             uint64_t creator)
{
    const struct user *user = request->user;
    const struct user *other;

    if (info->ino == user->root) {
        return true;
    }
    if (creator == 0) {
        return info->uid == user->uid;
    }
    other = users_find_id(request, creator);
    return other != nullptr && strcmp(other->path, user->path) == 0;
}

/* `folder` is the rest of the user's path in the bucket, with a final slash. */
static enum s3_error check_folder(struct s3_request *request,
                                  const struct bucket *bucket,
                                  const char *folder)
{
    struct client *client = request->store->client;
    struct fs_info info = { 0 };
    uint64_t ino;
    int rc = fs_whole_walk(client, bucket->info.ino, folder, strlen(folder) - 1,
                           &ino);

    if (rc == 0) {
        rc = fs_whole_stat(client, ino, &info);
        annotation_adopt(request->arena, &info);
    }
    if (rc != 0) {
        return rc == -ENOENT || rc == -ENOTDIR ? S3_OK
                                               : s3_fail_errno(request, rc);
    }
    return is_own_directory(request, &info, 0) ? S3_OK : S3_ACCESS_DENIED;
}

enum s3_error owner_check_path(struct s3_request *request,
                               const struct bucket *bucket)
{
    const char *folder;

    if (!owner_is_confined(request) || request->user->root == 0 ||
        !owner_path_is_in(request, bucket->name)) {
        return S3_OK;
    }
    folder = user_path(request) + strlen(key_path(request, bucket->name, ""));
    if (*folder != '\0') {
        return check_folder(request, bucket, folder);
    }
    return is_own_directory(request, &bucket->info,
                            bucket->settings->acl->owner)
               ? S3_OK
               : S3_ACCESS_DENIED;
}

bool owner_has_rights(const struct s3_request *request,
                      const struct bucket *bucket,
                      const char *prefix)
{
    const struct user *user = request->user;
    uint64_t creator = bucket->settings->acl->owner;

    if (owner_is_confined(request)) {
        return owner_path_contains(request, bucket->name, prefix);
    }
    if (user == nullptr) {
        return false;
    }
    return creator != 0 ? user_has_id(user, creator)
                        : user->uid == bucket->info.uid &&
                              !s3_owner_is_shared(user->uid);
}

uint64_t owner_of_object(struct s3_request *request,
                         const struct bucket *bucket,
                         uint64_t owner)
{
    const struct user *user;

    if (owner == OWNER_OF_BUCKET ||
        bucket->settings->ownership == OWNERSHIP_BUCKET_OWNER_ENFORCED) {
        return OWNER_OF_BUCKET;
    }
    user = users_find_id(request, owner); /* which may be an alias */
    return user != nullptr ? user->id : OWNER_OF_BUCKET;
}

/* Of several users that own a mount's directory, each sees its own name. */
static const struct user *find_bucket_owner(struct s3_request *request,
                                            const struct bucket *bucket)
{
    if (bucket->settings->acl->owner != 0) {
        return users_find_id(request, bucket->settings->acl->owner);
    }
    if (owner_has_rights(request, bucket, nullptr)) {
        return request->user;
    }
    return !s3_owner_is_shared(bucket->info.uid)
               ? users_find_uid(request, bucket->info.uid)
               : nullptr;
}

const char *owner_name(struct s3_request *request,
                       const struct bucket *bucket,
                       uint64_t owner)
{
    const struct user *user = owner == OWNER_OF_BUCKET
                                  ? find_bucket_owner(request, bucket)
                                  : users_find_id(request, owner);

    if (user == nullptr && owner == OWNER_OF_BUCKET) {
        return arena_printf(request->arena, "uid:%u", bucket->info.uid);
    }
    return user != nullptr ? user->name : nullptr;
}
