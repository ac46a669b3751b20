#include "client/version/version_seal.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/acl.h"

#include "client/api/fs_grants.h"
#include "client/fs/fs_impl.h"
#include "client/version/entry_walk.h"

constexpr unsigned ATTEMPTS_MAX = 10;
constexpr int READ_ALL = S_IRUSR | S_IRGRP | S_IROTH;
#define INDEX_PATH HISTORY_PARENT "/" HISTORY_DIRECTORY

static struct version_gate gate_of(const struct fs_info *directory)
{
    struct version_gate gate = { 0 };

    version_gate_add(
        &gate, (struct version_inode){ directory->mode, directory->uid,
                                       directory->gid, directory->has_xattrs });
    return gate;
}

bool version_seal_is_needed(const struct fs_info *directory)
{
    return S_ISDIR(directory->mode) && directory->attr_version != 0 &&
           gate_of(directory).is_closed;
}

/* Whether nobody but the owner and those who pass the gate can read a file. */
static bool has_passed(const struct version_gate *gate,
                       const struct fs_info *file,
                       struct fs_acl acl)
{
    const uint32_t readers[][2] = { { gate->uid, gate->gid },
                                    { gate->uid, ACL_NO_ID },
                                    { ACL_NO_ID, gate->gid } };
    uint8_t value[ACL_READERS_SIZE];

    for (size_t i = 0; i < sizeof readers / sizeof *readers; i++) {
        const uint32_t uid = readers[i][0], gid = readers[i][1];

        if ((uid != ACL_NO_ID || gid != ACL_NO_ID) &&
            acl.size == acl_for_readers(file->mode, uid, gid, value) &&
            memcmp(acl.data, value, acl.size) == 0) {
            return true;
        }
    }
    return (file->mode & (S_IRWXG | S_IRWXO)) == 0;
}

/* Make an upload count as closed by chmod, even if its mode was private before
 * (A2 in gateway/access/admission.h). Returns whether the record changes. */
static bool close_record(struct arena *arena, Gabion__S3__Object *record)
{
    if (record->admission == nullptr && record->acl == nullptr &&
        record->n_headers == 0) {
        return false;
    }
    if (record->admission == nullptr) {
        record->admission = ARENA_NEW(arena, Gabion__S3__Admission, 1);
        gabion__s3__admission__init(record->admission);
    }
    if ((record->admission->mode & READ_ALL) == READ_ALL &&
        (record->acl == nullptr || record->acl->n_grant == 0)) {
        return false;
    }
    record->admission->mode |= READ_ALL;
    if (record->acl != nullptr) {
        record->acl->n_grant = 0;
        record->acl->explicit_grants = false;
    }
    return true;
}

/* Errors: FS_CONDITION_FAILED */
static int seal_record(struct client *client,
                       struct arena *arena,
                       const struct fs_info *file)
{
    const Gabion__S3__Annotation *annotation =
        arena_unpack(arena, &gabion__s3__annotation__descriptor,
                     file->annotation.data, file->annotation.size);
    struct fs_annotate change = { .expected = file->annotation };
    uint8_t *data;

    if (annotation == nullptr || annotation->object == nullptr ||
        annotation->object->is_delete_marker ||
        !close_record(arena, annotation->object)) {
        return 0;
    }
    data = arena_reserve(arena,
                         gabion__s3__annotation__get_packed_size(annotation));
    change.properties.annotation =
        (struct fs_annotation){ data, gabion__s3__annotation__pack(annotation,
                                                                   data) };
    return client->is_squashed ? -EPERM
                               : fs_whole_annotate(client, file->ino, &change);
}

static int narrow(struct client *client,
                  const struct fs_info *file,
                  struct version_permissions narrowed)
{
    const struct fs_caller root = { .client = client };
    const struct fs_setattr set = {
        .valid = FS_SET_MODE,
        .mode = (file->mode & S_ISVTX) | narrowed.mode,
    };
    struct fs_attr unused;

    return narrowed.acl != nullptr
               ? fs_setxattr(&root, file->ino, ACL_XATTR_ACCESS, narrowed.acl,
                             narrowed.acl_size, 0)
               : fs_setattr(&root, file->ino, &set, &unused);
}

/* An entry with another hard link shares its permissions with that name. */
static int seal_entry(struct client *client,
                      const struct version_gate *gate,
                      struct fs_name name)
{
    struct arena arena = { 0 };
    struct fs_acl acl = { 0 };
    struct fs_info file;
    int rc = fs_whole_lookup(client, name, &file);

    rc = rc != 0 ? rc : fs_whole_get_acl(client, &file, FS_ACL_ACCESS, &acl);
    rc = rc != 0 ? rc : seal_record(client, &arena, &file);
    if (rc == 0 && file.n_links == 1 && !has_passed(gate, &file, acl)) {
        const struct version_inode inode = { file.mode, file.uid, file.gid,
                                             acl.size > 0 };

        rc = narrow(client, &file,
                    version_gate_pass(gate, &arena, inode, nullptr));
    }
    free(acl.data);
    fs_info_clear(&file);
    arena_close(&arena);
    return rc == -ENOENT || rc == -ESTALE ? 0 : rc;
}

struct sealing {
    struct client *client;           /* borrowed */
    const struct version_gate *gate; /* borrowed */
    uint64_t directory;
    unsigned depth;
};

static entry_walk_cb seal_child;

/* Seal the entries at and below the names that start with `prefix`. */
static int seal_all(struct client *client,
                    const struct version_gate *gate,
                    struct fs_name prefix,
                    unsigned depth)
{
    struct sealing sealing = { client, gate, prefix.parent, depth };
    const struct fs_list_query query = { .directory = prefix.parent,
                                         .prefix = prefix.name,
                                         .annotation_max = 1 };
    int rc = depth <= HISTORY_NAME_DEPTH_MAX
                 ? entry_walk(client, query, seal_child, &sealing)
                 : 0;

    return rc == -ENOENT ? 0 : rc == FS_CONDITION_FAILED ? -EBUSY : rc;
}

static int seal_child(void *context, const struct fs_list_entry *entry)
{
    const struct sealing *sealing = context;
    const struct fs_name name = { sealing->directory, entry->name };
    int rc = S_ISREG(entry->info.mode) ? FS_CONDITION_FAILED : 0;

    if (S_ISDIR(entry->info.mode)) {
        return seal_all(sealing->client, sealing->gate,
                        (struct fs_name){ entry->info.ino, nullptr },
                        sealing->depth + 1);
    }
    for (unsigned i = 0; rc == FS_CONDITION_FAILED && i < ATTEMPTS_MAX; i++) {
        rc = seal_entry(sealing->client, sealing->gate, name);
    }
    return rc;
}

int version_seal(struct client *client,
                 const struct version_key *key,
                 const struct fs_info *directory)
{
    const struct version_gate gate = gate_of(directory);
    char text[sizeof key->text + 1], code[HISTORY_NAME_SIZE];
    struct fs_name prefix = { .name = code };
    int rc;

    assert(gate.is_closed);
    if (key->place != VERSION_AT_KEY ||
        meta_client_is_mirrored(client->meta, key->name.parent)) {
        return 0;
    }
    (void)snprintf(text, sizeof text, "%s/", key->text);
    (void)history_name_escape(text, code);
    rc = fs_whole_walk(client, key->bucket, INDEX_PATH, strlen(INDEX_PATH),
                       &prefix.parent);
    for (; rc == 0 && strlen(prefix.name) >= HISTORY_NAME_PIECE;
         prefix.name += HISTORY_NAME_PIECE) {
        rc = fs_whole_walk(client, prefix.parent, prefix.name,
                           HISTORY_NAME_PIECE, &prefix.parent);
    }
    rc = rc != 0 ? rc : seal_all(client, &gate, prefix, 0);
    return rc == -ENOENT || rc == -ENOTDIR ? 0 : rc;
}

/* Errors: -ENOTEMPTY */
static int check_empty(struct client *client, uint64_t directory)
{
    const struct fs_list_query query = { .directory = directory, .limit = 1 };
    struct fs_listing page;
    int rc = fs_whole_list(client, &query, &page);

    rc = rc == 0 && page.n_entries > 0 ? -ENOTEMPTY : rc;
    fs_listing_clear(&page);
    return rc;
}

int fs_grants_before_rmdir(struct client *client, struct fs_name name)
{
    const uint64_t ino =
        inode_name_find(client->inodes, name.parent, name.name);
    const mode_t mode = inode_info_of(client->inodes, ino).mode;
    struct fs_info directory = { 0 };
    struct version_key key;
    int rc = !client->is_read_only && (ino == 0 || S_ISDIR(mode)) &&
                     version_key_is_possible(client, name.parent)
                 ? version_key_find(client, name, &key)
                 : -ESRCH;

    if (rc == 0 && key.place == VERSION_AT_KEY) {
        rc = fs_whole_lookup(client, name, &directory);
    }
    if (rc == 0 && version_seal_is_needed(&directory)) {
        rc = check_empty(client, directory.ino);
        rc = rc != 0 ? rc : version_seal(client, &key, &directory);
    }
    fs_info_clear(&directory);
    return rc == -ESRCH || rc == -ENOENT || rc == -ENOTEMPTY ? 0 : rc;
}
