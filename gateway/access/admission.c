#include "gateway/access/admission.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/map/cluster_map.h"
#include "cluster/map/cluster_s3.h"
#include "common/acl.h"
#include "common/file_flags.h"

#include "gateway/access/owner.h"
#include "gateway/auth/users.h"
#include "gateway/store/key.h"
#include "gateway/store/protection.h"

constexpr uint32_t NO_ID = UINT32_MAX; /* which no file or ACL has */
constexpr int READ_ALL = S_IRUSR | S_IRGRP | S_IROTH;
constexpr int WRITE_ALL = S_IWUSR | S_IWGRP | S_IWOTH;
constexpr int SEARCH_ALL = S_IXUSR | S_IXGRP | S_IXOTH;

struct admission_view admission_view_of(const struct s3_request *request,
                                        const struct bucket *bucket)
{
    const struct user *user = request->user;

    return (struct admission_view){
        .client = request->store->client,
        .bucket = bucket,
        .uid = user != nullptr ? user->uid : NO_ID,
        .gid = user != nullptr ? user->gid : NO_ID,
        .is_bucket_uid = user != nullptr && request->admin != nullptr &&
                         strcmp(user->name, request->admin) == 0,
    };
}

struct admission_view admission_view_of_owner(struct client *client,
                                              const struct bucket *bucket)
{
    return (struct admission_view){ .client = client,
                                    .bucket = bucket,
                                    .uid = bucket->info.uid,
                                    .gid = bucket->info.gid };
}

/* ------------------------------------------------------------- permissions */

static bool has_uid(const struct admission_view *view, uid_t uid)
{
    return view->uid == uid ||
           (view->is_bucket_uid && view->bucket->info.uid == uid);
}

static bool is_gid(const void *own, uint32_t gid)
{
    return *(const gid_t *)own == gid;
}

static bool allows(const struct fs_info *info,
                   struct fs_acl acl,
                   uid_t uid,
                   gid_t gid,
                   mode_t wanted)
{
    const struct acl_request request = { uid,       is_gid,    &gid,
                                         info->uid, info->gid, info->mode };

    return uid == 0 || acl_allows(acl.data, acl.size, &request, wanted);
}

/* Get the user's permissions for an inode, as those of S_IRWXO.
 * Errors: -ENOENT */
static int get_rights(const struct admission_view *view,
                      const struct fs_info *info,
                      mode_t *ret_rights)
{
    static const mode_t rights[] = { S_IROTH, S_IWOTH, S_IXOTH };
    const struct fs_info *bucket = &view->bucket->info;
    struct fs_acl acl = { 0 };
    bool is_only_owner = view->uid == info->uid &&
                         (!view->is_bucket_uid || bucket->uid == info->uid);
    int rc = has_uid(view, 0) || is_only_owner
                 ? 0
                 : fs_whole_get_acl(view->client, info, FS_ACL_ACCESS, &acl);

    *ret_rights = 0;
    for (size_t i = 0; rc == 0 && i < sizeof rights / sizeof *rights; i++) {
        if (allows(info, acl, view->uid, view->gid, rights[i]) ||
            (view->is_bucket_uid &&
             allows(info, acl, bucket->uid, bucket->gid, rights[i]))) {
            *ret_rights |= rights[i];
        }
    }
    free(acl.data);
    return rc;
}

/* A5. Errors: ADMISSION_REFUSED, -ENOENT */
static int check_named(const struct admission_view *view,
                       const struct fs_info *info,
                       mode_t wanted)
{
    const struct acl_request request = { view->uid, is_gid,    &view->gid,
                                         info->uid, info->gid, info->mode };
    struct fs_acl acl;
    int rc;

    if (view->uid == NO_ID || view->uid == info->uid || view->uid == 0) {
        return 0;
    }
    rc = fs_whole_get_acl(view->client, info, FS_ACL_ACCESS, &acl);
    if (rc == 0 && acl_denies(acl.data, acl.size, &request, wanted)) {
        rc = ADMISSION_REFUSED;
    }
    free(acl.data);
    return rc;
}

int admission_enter(const struct admission_view *view, bool lists)
{
    return check_named(view, &view->bucket->info,
                       lists ? S_IROTH | S_IXOTH : S_IXOTH);
}

/* ------------------------------------------------------------- directories */

static bool can_be_barred(const struct admission_view *view,
                          const struct fs_info *directory)
{
    struct object unused;
    enum object_kind kind = object_describe(directory, &unused);

    return directory->uid != view->bucket->info.uid &&
           kind != OBJECT_IMPLICIT_DIRECTORY;
}

/* Whether the directory was created for the path of a client. With `of_user`,
 * that must be an S3 user, whose uid the directory still has. */
static bool is_root_of_client(const struct admission_view *view,
                              const struct fs_info *directory,
                              bool of_user)
{
    struct cluster_map *map = fs_whole_map(view->client);
    bool is_root = false;

    for (size_t i = 0; !is_root && i < map->n_clients; i++) {
        const struct cluster_client_entry *client = &map->clients[i];
        const uint32_t uid = client->confines.owner_uid;

        is_root = client->confines.root == directory->ino &&
                  (!of_user || (cluster_s3_is_user(client) &&
                                (uid == 0 || uid == directory->uid)));
    }
    cluster_map_unref(map);
    return is_root;
}

/* Whether an implicit directory has passed from its creator to another uid
 * than the bucket's. */
static bool is_given_away(const struct admission_view *view,
                          const struct fs_info *directory)
{
    Gabion__S3__Annotation *annotation;
    struct arena arena = { 0 };
    bool is_given =
        directory->uid != view->bucket->info.uid &&
        annotation_decode(&arena, directory->annotation, &annotation) == 0 &&
        annotation->creator != nullptr &&
        annotation->creator->uid != directory->uid;

    arena_close(&arena);
    return is_given;
}

/* Find out whether a directory gives the permissions in `mask` to fewer users
 * than the gateway's would. */
static int check_narrowed(const struct admission_view *view,
                          uint64_t parent,
                          const struct fs_info *directory,
                          mode_t mask,
                          bool *ret_is_narrowed)
{
    struct fs_properties usual = { .mode = S_IRWXU };
    struct fs_info above = { 0 };
    int rc = 0;

    *ret_is_narrowed = false;
    if ((directory->mode & mask) == mask) {
        return 0;
    }
    if (!is_root_of_client(view, directory, false)) {
        rc = fs_whole_stat(view->client, parent, &above);
        rc = rc != 0 ? rc
                     : protection_of_directory(view->client, &above, &usual);
    }
    *ret_is_narrowed = (usual.mode & ~directory->mode & mask) != 0 ||
                       is_given_away(view, directory);
    fs_info_clear(&above);
    return rc;
}

/* What a survey must find out. An ACL costs an RPC, so it reads only those that
 * matter to that. */
enum aim {
    FIND_BAR,     /* `bar_size` */
    FIND_PRIVATE, /* `has_moved`, `is_private` and `is_shut` */
    FIND_ALL,
};

/* Add `path->directory`, whose key has `size` bytes, to what `path` says. */
static int add_directory(const struct admission_view *view,
                         uint64_t parent,
                         size_t size,
                         enum aim aim,
                         struct admission_path *path)
{
    mode_t rights = S_IROTH | S_IXOTH;
    struct fs_info info;
    int rc = fs_whole_stat(view->client, path->directory, &info);
    bool is_candidate = rc == 0 && aim != FIND_PRIVATE && path->bar_size == 0 &&
                        can_be_barred(view, &info);
    bool is_narrowed = false;

    if (rc == 0 && aim != FIND_BAR) {
        rc = check_narrowed(view, parent, &info, SEARCH_ALL, &is_narrowed);
    }
    if (rc == 0 && (is_candidate || is_narrowed || aim == FIND_ALL)) {
        rc = get_rights(view, &info, &rights);
        rights &= ~(mode_t)S_IWOTH;
    }
    if (rc == 0 && aim != FIND_BAR) {
        rc = check_named(view, &info, S_IXOTH);
    }
    if (rc == ADMISSION_REFUSED) {
        path->is_private = path->is_shut = true;
        rc = 0;
    }
    path->has_moved |= info.arrived_ns != 0;
    path->is_closed |= (rights & S_IXOTH) == 0;
    if (is_narrowed && (rights & S_IXOTH) == 0) {
        path->is_private = true;
        path->is_shut |= info.attr_version != 0;
    }
    if (rc == 0 && is_candidate && rights != (S_IROTH | S_IXOTH)) {
        path->bar_size = size;
    }
    fs_info_clear(&info);
    return rc;
}

/* Whether the result of a lookup means that there is no such name. */
static bool is_absent(int rc)
{
    return rc == -ENOENT || rc == -ENOTDIR || rc == -EINVAL ||
           rc == -ENAMETOOLONG;
}

/* Examine the directories in the first `size` bytes of a key, which may be
 * invalid. */
static int survey(const struct admission_view *view,
                  const char *key,
                  size_t size,
                  enum aim aim,
                  struct admission_path *ret_path)
{
    int rc = 0;

    *ret_path = (struct admission_path){ .directory = view->bucket->info.ino };
    for (size_t done = 0; rc == 0 && done < size;) {
        size_t length = strcspn(key + done, "/");
        uint64_t parent = ret_path->directory;

        rc = fs_whole_walk(view->client, parent, key + done, length,
                           &ret_path->directory);
        done += length + 1;
        if (rc == 0) {
            rc = add_directory(view, parent, done, aim, ret_path);
        }
    }
    if (is_absent(rc)) {
        ret_path->directory = 0;
        return 0;
    }
    return rc;
}

/* The size of the start of `key` up to and with its last slash among the first
 * `size` bytes. */
static size_t prefix_size(const char *key, size_t size)
{
    const char *slash = memrchr(key, '/', size);

    return slash != nullptr ? (size_t)(slash - key) + 1 : 0;
}

/* Make `view->path` describe the directories of a valid key, including the one
 * that a folder is. */
static int visit(struct admission_view *view, const char *key)
{
    size_t size = prefix_size(key, strlen(key));
    int rc;

    if (view->path.directory != 0 && strlen(view->prefix) == size &&
        memcmp(view->prefix, key, size) == 0) {
        return 0;
    }
    (void)snprintf(view->prefix, sizeof view->prefix, "%.*s", (int)size, key);
    rc = survey(view, key, size, FIND_ALL, &view->path);
    if (rc != 0) {
        view->path.directory = 0;
    }
    return rc;
}

int admission_find_bar(struct admission_view *view, const char *key)
{
    size_t size = *key != '\0' ? prefix_size(key, strlen(key) - 1) : 0;
    struct admission_path path = { 0 };
    int rc = has_uid(view, 0) ? 0 : survey(view, key, size, FIND_BAR, &path);

    return rc != 0 ? rc : (int)path.bar_size;
}

/* ------------------------------------------------------------------- files */

/* Whether chmod or chown has closed a file since its admission. */
static bool is_closed(const struct admission_view *view,
                      const struct object *object)
{
    const struct object_admission *admission = &object->admission;
    const struct fs_info *info = &object->info;

    if (S_ISDIR(info->mode)) {
        return false; /* its mode governs the keys below it */
    }
    return (admission->mode & ~info->mode & READ_ALL) != 0 ||
           (info->uid != admission->uid && info->uid != view->bucket->info.uid);
}

/* Visit the directories of an object. Errors: -ESTALE they are other ones than
 * its lookup has passed */
static int visit_object(struct admission_view *view,
                        const char *key,
                        const struct object *object)
{
    int rc = visit(view, key);

    return rc == 0 && object->directory != 0 &&
                   object->directory != view->path.directory
               ? -ESTALE
               : rc;
}

/* Find out whether S3 has admitted the file in this bucket. */
static int check_home(struct admission_view *view,
                      const char *key,
                      const struct object *object,
                      bool *ret_is_home)
{
    const struct object_admission *admission = &object->admission;
    int rc;

    if (admission->bucket_created_ns != 0) {
        *ret_is_home =
            admission->bucket_created_ns == bucket_identity(view->bucket);
        return 0;
    }
    *ret_is_home = admission->bucket_ino == view->bucket->info.ino;
    if (*ret_is_home || !admission->is_of_s3 || object->info.arrived_ns != 0) {
        return 0;
    }
    rc = visit_object(view, key, object);
    *ret_is_home = rc == 0 && !view->path.has_moved;
    return rc;
}

/* An upload of release 0.6.0 or older may have been moved within its bucket. It
 * stays readable there if it has the bucket's uid. */
static bool is_old_upload_of_owner(const struct admission_view *view,
                                   const struct object *object)
{
    return object->admission.is_of_s3 && !object->admission.is_recorded &&
           object->info.uid == view->bucket->info.uid &&
           !is_closed(view, object);
}

/* A2. Errors: ADMISSION_REFUSED, -ESTALE */
static int check_readable(struct admission_view *view,
                          const char *key,
                          const struct object *object)
{
    mode_t rights;
    int rc;

    if (has_uid(view, 0)) {
        return 0;
    }
    rc = visit_object(view, key, object);
    if (rc == 0) {
        rc = get_rights(view, &object->info, &rights);
    }
    if (rc != 0) {
        return rc == -ENOENT ? -ESTALE : rc;
    }
    return view->path.is_closed || (rights & S_IROTH) == 0 ? ADMISSION_REFUSED
                                                           : 0;
}

/* A4 */
static bool is_shut_in(const struct admission_path *path,
                       const struct object *object)
{
    return path->is_shut || (path->is_private &&
                             (path->has_moved || object->info.arrived_ns != 0));
}

int admission_apply(struct admission_view *view,
                    const char *key,
                    struct object *object)
{
    Gabion__S3__Acl *acl = object->record->acl;
    size_t size = prefix_size(key, strlen(key));
    struct admission_path path = { 0 };
    bool is_home;
    int rc =
        has_uid(view, 0) ? 0 : survey(view, key, size, FIND_PRIVATE, &path);

    if (rc == 0) {
        rc = is_shut_in(&path, object)
                 ? ADMISSION_REFUSED
                 : check_named(view, &object->info, S_IROTH);
    }
    if (rc != 0) {
        return rc == -ENOENT ? -ESTALE : rc;
    }
    if (acl->owner == OWNER_OF_BUCKET && !acl->explicit_grants &&
        is_old_upload_of_owner(view, object)) {
        return 0; /* it has nothing to lose, wherever it has been */
    }
    rc = check_home(view, key, object, &is_home);
    if (rc != 0 || (is_home && !is_closed(view, object))) {
        return rc; /* A1 */
    }
    acl->n_grant = 0;
    acl->explicit_grants = false;
    if (!is_home) {
        object->owner = acl->owner = OWNER_OF_BUCKET;
    }
    return is_old_upload_of_owner(view, object)
               ? 0
               : check_readable(view, key, object);
}

int admission_get_power(struct admission_view *view,
                        const char *key,
                        const struct object *object,
                        enum admission_power *ret_power)
{
    const struct fs_info *info = &object->info;
    struct admission_view anyone = { .client = view->client,
                                     .bucket = view->bucket,
                                     .uid = NO_ID,
                                     .gid = NO_ID };
    /* Every upload has a Content-Type. */
    bool is_upload = object->record->n_headers > 0 || S_ISDIR(info->mode);
    bool is_home;
    int rc;

    *ret_power = ADMISSION_CHANGES_MODE;
    if (has_uid(view, 0) || has_uid(view, info->uid)) {
        return 0;
    }
    rc = check_home(view, key, object, &is_home);
    if (rc != 0 || (is_upload && is_home && !is_closed(view, object))) {
        return rc;
    }
    rc = check_readable(&anyone, key, object);
    *ret_power = rc == 0 ? ADMISSION_ADMITS : ADMISSION_REVOKES;
    return rc == ADMISSION_REFUSED ? 0 : rc;
}

int admission_screen(struct admission_view *view,
                     const char *key,
                     struct object *object)
{
    bool is_home;
    int rc;

    assert(object->directory == 0);
    if (has_uid(view, 0) || has_uid(view, object->info.uid) ||
        object->is_delete_marker) {
        return 0;
    }
    rc = visit(view, key);
    if (rc == 0) {
        rc = check_home(view, key, object, &is_home);
    }
    if (rc != 0 || (!is_shut_in(&view->path, object) &&
                    ((is_home && !is_closed(view, object)) ||
                     is_old_upload_of_owner(view, object)))) {
        return rc; /* A1 */
    }
    rc = object->has_md5 ? check_readable(view, key, object) : 0;
    if (rc == ADMISSION_REFUSED || rc == -ESTALE) {
        object_conceal_digests(object);
        rc = 0;
    }
    return rc != 0 ? rc : (int)view->path.bar_size;
}

/* ----------------------------------------------------------------- changes */

/* The user together with the bucket's uid, which has granted the change. */
static struct admission_view with_bucket_uid(const struct admission_view *view)
{
    return (struct admission_view){ .client = view->client,
                                    .bucket = view->bucket,
                                    .uid = view->uid,
                                    .gid = view->gid,
                                    .is_bucket_uid = true };
}

/* Find out whether a directory is as Gabion has made it for an S3 user. */
static int check_original(const struct admission_view *view,
                          uint64_t parent,
                          const struct fs_info *directory,
                          bool *ret_is_original)
{
    Gabion__S3__Annotation *annotation;
    struct arena arena = { 0 };
    bool is_implicit =
        annotation_decode(&arena, directory->annotation, &annotation) == 0 &&
        annotation->is_implicit;
    bool is_made = is_implicit ? (directory->mode & S_ISVTX) == 0
                               : is_root_of_client(view, directory, true);
    bool is_narrowed = false;
    int rc = 0;

    arena_close(&arena);
    if (is_made && directory->attr_version != 0) {
        rc = check_narrowed(view, parent, directory, WRITE_ALL | SEARCH_ALL,
                            &is_narrowed);
    }
    *ret_is_original = is_made && !is_narrowed;
    return rc;
}

/* What the directories that have been passed demand of the file at a key. */
struct passage {
    uint64_t parent; /* the last of them; 0: none */
    uid_t uid;       /* its owner */
    bool has_moved;  /* it, or those above it that have the same owner */

    bool needs_upload; /* there is none, or A1 holds for it */
    bool needs_file;   /* there is one */
    bool needs_owner;  /* there is none, or the sticky bit lets it go */
};

/* Pass a directory of a key. The last one that exists gains or loses a name.
 * Errors: ADMISSION_REFUSED, -ENOENT */
static int pass(const struct admission_view *view,
                const struct fs_info *directory,
                bool is_last,
                struct passage *passage)
{
    const struct admission_view joint = with_bucket_uid(view);
    const mode_t wanted = is_last ? S_IWOTH | S_IXOTH : S_IXOTH;
    const uint64_t parent = passage->parent;
    mode_t rights = 0, own = S_IRWXO;
    bool is_sticky = is_last && (directory->mode & S_ISVTX) != 0 &&
                     !has_uid(&joint, 0) && !has_uid(&joint, directory->uid);
    bool is_open, is_original = false;
    int rc = check_named(view, directory, S_IXOTH);

    passage->has_moved =
        parent != 0 && (directory->arrived_ns != 0 ||
                        (passage->has_moved && directory->uid == passage->uid));
    passage->parent = directory->ino;
    passage->uid = directory->uid;
    rc = rc != 0 ? rc : get_rights(&joint, directory, &rights);
    if (rc == 0 && can_be_barred(view, directory)) {
        rc = get_rights(view, directory, &own);
    }
    is_open = (rights & wanted) == wanted && (own | S_IWOTH) == S_IRWXO;
    if (rc == 0 && parent != 0 && (!is_open || is_sticky)) {
        rc = check_original(view, parent, directory, &is_original);
    }
    if (is_original) {
        passage->needs_upload = true;
        passage->needs_file |= passage->has_moved;
        return rc;
    }
    passage->needs_owner = is_sticky;
    return rc == 0 && !is_open ? ADMISSION_REFUSED : rc;
}

/* Pass all directories of a key. `*ret_rest` is its part below the last one.
 * Errors: those of admission_check_key(); -ENOENT one was removed meanwhile */
static int pass_all(const struct admission_view *view,
                    const char *key,
                    struct passage *ret_passage,
                    const char **ret_rest)
{
    uint64_t ino = view->bucket->info.ino;

    *ret_passage = (struct passage){ 0 };
    for (;;) {
        size_t length = strcspn(key, "/");
        struct fs_info info;
        int rc = fs_whole_stat(view->client, ino, &info);
        bool is_last = key[length] != '/';

        if (rc == 0 && !is_last) {
            rc = fs_whole_walk(view->client, info.ino, key, length, &ino);
            is_last = is_absent(rc);
            rc = is_last ? 0 : rc;
        }
        rc = rc != 0 ? rc : pass(view, &info, is_last, ret_passage);
        if (rc == 0 && *key == '\0' && file_flags_protect(info.file_flags)) {
            rc = -EPERM;
        }
        fs_info_clear(&info);
        if (rc != 0 || is_last) {
            *ret_rest = key;
            return rc;
        }
        key += length + 1;
    }
}

/* Check the file at a key. Errors: ADMISSION_REFUSED; -ENOENT there is none */
static int check_occupant(struct admission_view *view,
                          const char *key,
                          struct fs_name name,
                          const struct passage *passage)
{
    const struct admission_view joint = with_bucket_uid(view);
    struct object object = { 0 };
    bool is_home = false;
    struct fs_info info;
    int rc = fs_whole_lookup(view->client, name, &info);

    if (rc == 0 && object_describe(&info, &object) == OBJECT_FILE &&
        passage->needs_upload) {
        rc = check_home(view, key, &object, &is_home);
    }
    fs_info_clear(&info);
    if (rc != 0) {
        return is_absent(rc) ? -ENOENT : rc;
    }
    if (passage->needs_owner && !has_uid(&joint, object.info.uid)) {
        return ADMISSION_REFUSED;
    }
    if (S_ISDIR(object.info.mode)) {
        return -ENOENT;
    }
    return !passage->needs_upload || (is_home && !is_closed(view, &object))
               ? 0
               : ADMISSION_REFUSED;
}

int admission_check_key(struct admission_view *view,
                        const char *key,
                        bool is_final)
{
    struct passage passage = { .parent = UINT64_MAX };
    const char *rest = key;
    int rc = -ENOENT;

    if (view->uid == 0 && !key_is_folder(key)) {
        return 0;
    }
    for (unsigned i = 0;
         i < STORE_ATTEMPTS_MAX && rc == -ENOENT && passage.parent != 0; i++) {
        rc = pass_all(view, key, &passage, &rest);
    }
    if (rc != 0) { /* the store reports a bucket that is gone */
        return rc == -ENOENT && passage.parent == 0 ? 0 : rc;
    }
    assert(passage.needs_upload || !passage.needs_file);
    if (!is_final || (!passage.needs_upload && !passage.needs_owner)) {
        return 0;
    }
    rc =
        *rest != '\0' && strchr(rest, '/') == nullptr
            ? check_occupant(view, key,
                             (struct fs_name){ passage.parent, rest }, &passage)
            : -ENOENT;
    if (rc == -ENOENT) {
        return passage.needs_file ? ADMISSION_REFUSED : 0;
    }
    return rc;
}

int admission_check_record(struct admission_view *view,
                           const char *key,
                           const struct object *object,
                           bool is_right_of_owner)
{
    const struct admission_view joint = with_bucket_uid(view);
    const struct fs_info *info = &object->info;
    mode_t rights;
    bool is_home;
    int rc;

    /* The shards protect a file, but must accept the settings of a bucket. */
    if (S_ISDIR(info->mode) && file_flags_protect(info->file_flags)) {
        return -EPERM;
    }
    if (has_uid(&joint, 0) ||
        (is_right_of_owner && has_uid(&joint, info->uid))) {
        return 0;
    }
    rc = check_home(view, key, object, &is_home);
    if (rc != 0 || (is_home && !is_closed(view, object) &&
                    (object->admission.mode & ~info->mode & WRITE_ALL) == 0)) {
        return rc;
    }
    rc = get_rights(&joint, info, &rights);
    if (rc != 0) {
        return rc == -ENOENT ? -ESTALE : rc;
    }
    return (rights & S_IWOTH) != 0 ? 0 : ADMISSION_REFUSED;
}
