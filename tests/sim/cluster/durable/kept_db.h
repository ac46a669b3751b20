/* An SQLite database as a power cut would leave it: the kept pages of its file,
 * and the commits in the kept part of its write-ahead log. */
#pragma once

#include <sqlite3.h>

#include "tests/sim/cluster/audit/wal.h"
#include "tests/sim/cluster/disk/kept.h"

/* It lasts until the run ends. */
struct kept_db {
    struct vnode *file; /* borrowed */
    struct vnode *log;  /* borrowed; NULL: none is kept */
    uint64_t salt;      /* of the log */
    uint32_t n_frames;  /* up to the last commit */
    uint64_t n_changes; /* rises whenever the rows may have changed */
    uint64_t unlinked;  /* the disk's version at the last removal of a log */

    /* Only kept_db.c uses the rest. */
    uint32_t *numbers; /* owned: of the page in each frame */
    size_t capacity;
    uint32_t sums[2];
    uint32_t n_pages;
    bool is_rewritten; /* frames that have been read may still change */
};

/* The present state of the database whose main file this is. */
struct kept_db *kept_db_of(struct vnode *file);

/* Its log is about to be changed from `offset` on. */
void kept_db_note_write(const struct vnode *file, uint64_t offset);

/* The last frame up to `last` that has this page, or 0. Frames and pages count
 * from 1. If there is one, its content is returned too. */
uint32_t kept_db_find(const struct kept_db *db,
                      uint32_t number,
                      uint32_t last,
                      uint8_t ret_page[PAGE]);

/* Whether damage has ever hit one of its present files, and whether a write to
 * one has failed. The product may then see another content than is kept. */
bool kept_db_was_damaged(const struct vnode *file);
bool kept_db_has_failed(const struct vnode *file);

/* The caller closes the result with sqlite3_close(), before it waits. */
sqlite3 *kept_db_open(const struct kept_db *db);

/* The first column of the first row, or -1 if there is none. */
int64_t kept_db_number(const struct kept_db *db, const char *query);
