/* The changes of which the feed has shown only the beginning (OpenChange in
 * proto/annotation.proto), by path and by age. They are stored together with
 * the cursor. */
#pragma once

#include <sys/queue.h>

#include "common/hash_table.h"
#include "common/memory/arena.h"
#include "proto/annotation.pb-c.h"

constexpr int OPEN_WRITE = GABION__S3__OPEN_CHANGE__KIND__WRITE;
constexpr int OPEN_MARKER = GABION__S3__OPEN_CHANGE__KIND__MARKER;
constexpr int OPEN_INTENT = GABION__S3__OPEN_CHANGE__KIND__INTENT;

struct open_change {
    struct hash_link link;
    struct hash_link by_inode; /* only for the OPEN_WRITE of a file */
    TAILQ_ENTRY(open_change) by_age;
    int64_t added_ms;
    int64_t retry_ms; /* for the caller; starts as 0, and is not stored */
    Gabion__S3__OpenChange *stored; /* owned */
};

/* Callers may read the members. */
struct open_changes {
    struct hash_table table;          /* owns its entries */
    struct hash_table writes;         /* those by their inodes */
    TAILQ_HEAD(, open_change) by_age; /* oldest first */
    size_t size;                      /* of all, encoded */
    size_t n_vacant;
};

void open_changes_init(struct open_changes *set);
void open_changes_close(struct open_changes *set);

/* Add a copy as the newest change. It replaces the one with the same kind, path
 * and inode. Errors: -ENOMEM */
MUST_CHECK int open_changes_add(struct open_changes *set,
                                const Gabion__S3__OpenChange *change);

/* Find the newest change of a kind and path, or return NULL. Unless `ino` is 0,
 * the change must have that inode. */
struct open_change *open_changes_find(const struct open_changes *set,
                                      Gabion__S3__OpenChange__Kind kind,
                                      ProtobufCBinaryData path,
                                      uint64_t ino);

/* Find the OPEN_WRITE of a vacant path, or return NULL. */
struct open_change *open_changes_find_vacancy(const struct open_changes *set,
                                              ProtobufCBinaryData path);

/* Find an OPEN_WRITE of an inode under any path, or return NULL. */
struct open_change *open_changes_find_write(const struct open_changes *set,
                                            uint64_t ino);

/* Remove and free a change. NULL is allowed. */
void open_changes_remove(struct open_changes *set, struct open_change *change);
void open_changes_remove_vacancies(struct open_changes *set);

/* Make a change the newest. */
void open_changes_renew(struct open_changes *set, struct open_change *change);

/* Set `progress->open`, which borrows the changes. */
void open_changes_list(const struct open_changes *set,
                       struct arena *arena,
                       Gabion__S3__Progress *progress);
