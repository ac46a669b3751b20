#include "gateway/store/delete.h"

#include <string.h>

#include "gateway/protocol/reply.h"
#include "gateway/store/change.h"
#include "gateway/store/key.h"
#include "gateway/store/versioning.h"

/* The context of the attempts to carry out a deletion. */
struct removal {
    struct deletion *deletion;
    uint64_t version;
};

static int remove_unconditionally(struct change *change)
{
    struct fs_name name;
    int rc = tree_find_parent(change_tree(change), change->key, &name);

    if (rc == 0) {
        rc = fs_whole_remove(change->store->client, name,
                             (struct fs_condition){ .kind = FS_IF_ANY },
                             &change->has_siblings);
    }
    return rc == -ENOENT || rc == -ENOTDIR || rc == -EISDIR ? 0 : rc;
}

/* Remove the folder or file that change_look() has found. */
static int remove_only_version(struct change *change, uint64_t version)
{
    int rc;

    if (change->current == nullptr || version != 0) {
        return 0;
    }
    rc = change_check(change, change->current);
    if (rc != 0) {
        return rc;
    }
    return key_is_folder(change->key) ? change_set_folder(change, nullptr)
                                      : change_remove_current(change);
}

static int attempt(struct change *change, void *context)
{
    const struct removal *removal = context;
    struct deletion *deletion = removal->deletion;
    bool has_history = change->mutex != nullptr;
    int rc;

    deletion->result = (struct deletion_result){ 0 };
    if (!has_history && !key_is_folder(change->key) &&
        !condition_is_set(change->condition)) {
        return remove_unconditionally(change);
    }
    rc = change_look(change);
    if (rc != 0) {
        return rc;
    }
    if (!has_history) {
        return remove_only_version(change, removal->version);
    }
    if (deletion->name.version_id != nullptr) {
        return versioning_remove(change, removal->version, &deletion->result);
    }
    return versioning_add_marker(change, deletion->owner, &deletion->result);
}

static enum s3_error delete_one(struct s3_request *request,
                                struct deletion *deletion)
{
    struct removal removal = { .deletion = deletion };
    enum s3_error error =
        object_check_name(request, deletion->name, &removal.version);
    struct change change = {
        .store = request->store,
        .bucket = request->bucket,
        .key = deletion->name.key,
        .condition = &deletion->condition,
        .is_deletion = true,
        .bypasses_governance = deletion->bypasses_governance,
        .names_version = removal.version != 0,
    };

    return error != S3_OK ? error
                          : change_run(request, &change, attempt, &removal);
}

/* Whether, without versioning, the deletion is nothing but an unlink. */
static bool is_plain(struct s3_request *request,
                     const struct deletion *deletion)
{
    uint64_t version;

    return deletion->error == S3_OK &&
           !condition_is_set(&deletion->condition) &&
           object_check_name(request, deletion->name, &version) == S3_OK &&
           version == 0 && !key_is_folder(deletion->name.key);
}

/* The offset of the last name in a key. */
static size_t name_offset(const char *key)
{
    const char *slash = strrchr(key, '/');

    return slash != nullptr ? (size_t)(slash - key) + 1 : 0;
}

/* Count the plain deletions at the start that are in one directory. */
static size_t count_batch(struct s3_request *request,
                          const struct deletion *deletions,
                          size_t n_deletions)
{
    const char *first = deletions[0].name.key;
    size_t offset = name_offset(first);
    size_t n = 0;

    while (n < n_deletions && is_plain(request, &deletions[n]) &&
           name_offset(deletions[n].name.key) == offset &&
           memcmp(deletions[n].name.key, first, offset) == 0) {
        n++;
    }
    return n;
}

/* Unlink the keys that count_batch() has counted with a few RPCs. Returns false
 * if they still need to be deleted one by one. */
static bool delete_batch(struct s3_request *request,
                         const struct deletion *deletions,
                         size_t n_deletions)
{
    struct tree tree = { request->store->client, request->bucket->info.ino };
    const char *first = deletions[0].name.key;
    Gabion__S3__Bucket__Versioning versioning;
    const char **names;
    struct fs_name name;

    if (bucket_get_versioning(request->store, request->bucket, &versioning) !=
            0 ||
        versioning != GABION__S3__BUCKET__VERSIONING__UNVERSIONED ||
        tree_find_parent(tree, first, &name) != 0) {
        return false;
    }
    names = ARENA_NEW(request->arena, const char *, n_deletions);
    for (size_t i = 0; i < n_deletions; i++) {
        names[i] = deletions[i].name.key + name_offset(first);
    }
    if (fs_whole_remove_all(tree.client, name.parent, names, n_deletions) !=
        0) {
        return false;
    }
    tree_prune(tree, first);
    return true;
}

void delete_objects(struct s3_request *request,
                    struct deletion *deletions,
                    size_t n_deletions)
{
    bool is_unavailable = false;
    size_t batch_end = 0;
    bool is_batch_done = false;

    for (size_t i = 0; i < n_deletions; i++) {
        struct deletion *deletion = &deletions[i];

        if (i > 0) {
            s3_keep_alive(request);
        }
        if (i >= batch_end) {
            size_t n = count_batch(request, deletion, n_deletions - i);

            batch_end = i + n;
            is_batch_done =
                n > 1 && !is_unavailable && delete_batch(request, deletion, n);
        }
        if (deletion->error == S3_OK && !is_batch_done) {
            /* Do not wait for an unreachable cluster once for each key. */
            deletion->error = is_unavailable ? S3_SERVICE_UNAVAILABLE
                                             : delete_one(request, deletion);
            is_unavailable = deletion->error == S3_SERVICE_UNAVAILABLE;
        }
    }
}
