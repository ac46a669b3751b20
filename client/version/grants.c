#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/log.h"
#include "common/memory/arena.h"
#include "proto/annotation.pb-c.h"

#include "client/api/fs_grants.h"
#include "client/api/fs_versions.h"
#include "client/fs/fs_impl.h"
#include "client/version/entry_walk.h"
#include "client/version/version_key.h"
#include "client/whole/whole_impl.h"

constexpr unsigned ATTEMPTS_MAX = 10;
constexpr int READ_ALL = S_IRUSR | S_IRGRP | S_IROTH;

/* Errors: FS_CONDITION_FAILED; -EXDEV as for fs_grants_rename() */
static int remove_grants(struct client *client, const struct fs_info *info)
{
    struct arena arena = { 0 };
    const Gabion__S3__Annotation *annotation =
        arena_unpack(&arena, &gabion__s3__annotation__descriptor,
                     info->annotation.data, info->annotation.size);
    Gabion__S3__Acl *acl =
        annotation != nullptr && annotation->object != nullptr
            ? annotation->object->acl
            : nullptr;
    int rc = 0;

    if (acl != nullptr && acl->n_grant > 0) {
        struct fs_annotate change = { .expected = info->annotation };
        uint8_t *data;

        acl->n_grant = 0;
        acl->explicit_grants = false;
        data = arena_reserve(
            &arena, gabion__s3__annotation__get_packed_size(annotation));
        change.properties.annotation = (struct fs_annotation){
            data, gabion__s3__annotation__pack(annotation, data)
        };
        rc = client->is_squashed
                 ? -EXDEV
                 : fs_whole_annotate(client, info->ino, &change);
    }
    arena_close(&arena);
    return rc;
}

/* A protected file keeps its record. */
static int end_inode(struct client *client, const struct fs_info *seen)
{
    int rc = remove_grants(client, seen);

    for (unsigned i = 0; i < ATTEMPTS_MAX && rc == FS_CONDITION_FAILED; i++) {
        struct fs_info info;

        rc = fs_whole_stat(client, seen->ino, &info);
        rc = rc != 0 ? rc : remove_grants(client, &info);
        fs_info_clear(&info);
    }
    return rc == -ENOENT || rc == -EPERM ? 0 : rc;
}

/* The inodes that remain to be visited. */
struct pending {
    uint64_t *inos; /* owned */
    size_t n_inos;
};

static int push(struct pending *pending, uint64_t ino)
{
    int rc = ARRAY_GROW(&pending->inos, pending->n_inos);

    if (rc == 0) {
        pending->inos[pending->n_inos++] = ino;
    }
    return rc;
}

struct ending {
    struct client *client;   /* borrowed */
    struct pending *pending; /* borrowed */
};

static int end_entry(void *context, const struct fs_list_entry *entry)
{
    const struct ending *ending = context;

    return S_ISDIR(entry->info.mode) ? push(ending->pending, entry->info.ino)
                                     : end_inode(ending->client, &entry->info);
}

/* End the grants of an inode, and of all below it. */
static int end_tree(struct client *client, uint64_t ino)
{
    struct pending pending = { 0 };
    int rc = push(&pending, ino);

    while ((rc == 0 || rc == -ENOENT) && pending.n_inos > 0) {
        struct fs_info info;

        rc = fs_whole_stat(client, pending.inos[--pending.n_inos], &info);
        rc = rc != 0 ? rc : end_inode(client, &info);
        if (rc == 0 && S_ISDIR(info.mode)) {
            rc = entry_walk(client,
                            (struct fs_list_query){ .directory = info.ino },
                            end_entry, &(struct ending){ client, &pending });
        }
        fs_info_clear(&info);
    }
    free(pending.inos);
    return rc == -ENOENT ? 0 : rc;
}

static void report(uint64_t ino, int rc)
{
    if (rc != 0) {
        log_warn("cannot remove ended S3 grants ino=%" PRIu64 " error=\"%s\"",
                 ino, err_text(rc));
    }
}

static void end_after_change(struct client *client, uint64_t ino)
{
    report(ino, ino != 0 && !client->is_squashed ? end_tree(client, ino) : 0);
}

static const Gabion__S3__Annotation *unpack(struct arena *arena,
                                            const struct fs_info *info)
{
    return arena_unpack(arena, &gabion__s3__annotation__descriptor,
                        info->annotation.data, info->annotation.size);
}

/* Whether the file's record names this bucket, or none. */
static bool may_be_home(const struct fs_info *file,
                        const struct fs_info *bucket)
{
    struct arena arena = { 0 };
    const Gabion__S3__Annotation *record = unpack(&arena, file);
    const Gabion__S3__Annotation *settings = unpack(&arena, bucket);
    const Gabion__S3__Admission *admission =
        record != nullptr && record->object != nullptr
            ? record->object->admission
            : nullptr;
    bool may_be =
        admission == nullptr || admission->bucket_ino == bucket->ino ||
        (admission->bucket_created_ns != 0 && settings != nullptr &&
         settings->bucket != nullptr &&
         admission->bucket_created_ns == settings->bucket->created_ns);

    arena_close(&arena);
    return may_be;
}

/* Errors: -EEXIST the file has a name in the bucket */
static int check_outside(struct client *client, uint64_t ino, uint64_t bucket)
{
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeInfo *info = nullptr;
    int rc;

    query.ino = ino;
    query.wants_names = true;
    rc = whole_inspect(client, &query, &info);
    for (size_t i = 0; rc == 0 && i < info->n_link; i++) {
        uint64_t found;

        rc = version_key_find_bucket(client, info->link[i]->parent, bucket,
                                     &found);
        rc = rc == 0 && found == bucket ? -EEXIST : rc;
    }
    gabion__inode_info__free_unpacked(info, nullptr);
    return rc;
}

uint64_t fs_grants_before_unlink(struct client *client, struct fs_name name)
{
    uint64_t ino = inode_name_find(client->inodes, name.parent, name.name);
    struct inode *inode = ino != 0 ? inode_find(client->inodes, ino) : nullptr;
    bool may_leave = inode != nullptr && S_ISREG(inode_info(inode).mode) &&
                     inode_info(inode).n_links > 1 &&
                     inode_last_attr(inode).has_annotation;

    inode_put(inode);
    return may_leave && !client->is_squashed ? ino : 0;
}

void fs_grants_after_unlink(struct client *client,
                            uint64_t parent,
                            uint64_t ino)
{
    struct fs_info file = { 0 }, bucket = { 0 };
    uint64_t top = 0;
    int rc =
        ino != 0 ? version_key_find_bucket(client, parent, parent, &top) : 0;

    if (rc == 0 && top != 0) {
        rc = fs_whole_stat(client, ino, &file);
        rc = rc != 0 ? rc : fs_whole_stat(client, top, &bucket);
        if (rc == 0 && may_be_home(&file, &bucket)) {
            rc = check_outside(client, ino, top);
            rc = rc != 0 ? rc : end_inode(client, &file);
        }
    }
    fs_info_clear(&file);
    fs_info_clear(&bucket);
    report(ino, rc == -ENOENT || rc == -EEXIST ? 0 : rc);
}

/* Get the inode of a name if a move to `directory` takes it out of a bucket,
 * and otherwise 0. Errors: -EXDEV as for fs_grants_rename() */
static int find_leaving(struct client *client,
                        struct fs_name name,
                        uint64_t directory,
                        uint64_t *ret_ino)
{
    uint64_t ino = inode_name_find(client->inodes, name.parent, name.name);
    uint64_t hint = ino != 0 ? ino : name.parent;
    uint64_t from = 0, to = 0;
    struct fs_info info;
    int rc = version_key_find_bucket(client, name.parent, hint, &from);

    *ret_ino = 0;
    if (rc == 0 && from != 0) {
        rc = version_key_find_bucket(client, directory, hint, &to);
    }
    if (rc != 0 || from == to) {
        return rc;
    }
    rc = fs_whole_lookup(client, name, &info);
    *ret_ino = info.ino;
    fs_info_clear(&info);
    if (rc == 0 && client->is_squashed) {
        rc = end_tree(client, *ret_ino);
    }
    return rc == -ENOENT ? 0 : rc;
}

int fs_grants_rename(const struct fs_caller *caller,
                     struct fs_name from,
                     struct fs_name to,
                     unsigned flags)
{
    struct client *client = caller->client;
    const uint64_t replaced = fs_grants_before_unlink(client, to);
    uint64_t moved = 0, exchanged = 0;
    int rc = 0;

    if (from.parent != to.parent) {
        rc = find_leaving(client, from, to.parent, &moved);
        if (rc == 0 && (flags & RENAME_EXCHANGE) != 0) {
            rc = find_leaving(client, to, from.parent, &exchanged);
        }
    }
    if (rc == 0 && (flags & (RENAME_EXCHANGE | RENAME_NOREPLACE)) == 0 &&
        inode_name_find(client->inodes, to.parent, to.name) != 0) {
        rc = fs_grants_before_rmdir(client, to);
    }
    if (rc == 0) {
        rc = fs_versions_rename(caller, from.parent, from.name, to.parent,
                                to.name, flags);
    }
    if (rc == 0) {
        end_after_change(client, moved);
        end_after_change(client, exchanged);
        fs_grants_after_unlink(client, to.parent, replaced);
    }
    return rc;
}

int fs_grants_setattr(const struct fs_caller *caller,
                      uint64_t ino,
                      const struct fs_setattr *set,
                      struct fs_attr *ret_attr)
{
    struct inode *inode = (set->valid & FS_SET_MODE) != 0
                              ? inode_find(caller->client->inodes, ino)
                              : nullptr;
    const Gabion__Attr before =
        inode != nullptr ? inode_last_attr(inode) : (Gabion__Attr){ 0 };
    int rc = fs_setattr(caller, ino, set, ret_attr);

    inode_put(inode);
    if (rc == 0 && before.has_annotation && S_ISREG(before.mode) &&
        (before.mode & ~ret_attr->stat.st_mode & READ_ALL) != 0) {
        end_after_change(caller->client, ino);
    }
    return rc;
}
