/* Commits of writes in short, and what files have then in words. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "tests/lib/meta_fixture.h"

constexpr int COMMIT_EXTENTS_MAX = 4;

/* One file's part of a commit, in short. */
struct commit_piece {
    uint64_t offset;
    uint64_t length;
    uint32_t object; /* 1 or 2: the new objects; 0: inline */
    uint64_t object_offset;
};

/* A commit with up to two new objects of 10000 bytes, for up to two files. It
 * points to itself and must not be moved. */
struct meta_commit {
    struct meta_fixture *f; /* borrowed */
    Gabion__CommitWrites body;
    Gabion__ObjectInfo infos[2];
    Gabion__ObjectInfo *info_pointers[2];
    uint8_t ids[2][16];
    Gabion__FileWrite files[2];
    Gabion__FileWrite *file_pointers[2];
    Gabion__Extent extents[2][COMMIT_EXTENTS_MAX];
    Gabion__Extent *extent_pointers[2][COMMIT_EXTENTS_MAX];
};

void meta_commit_init(struct meta_commit *c,
                      struct meta_fixture *f,
                      size_t n_objects);
/* Add a file's part; inline bytes are those of the alphabet. */
void meta_commit_add(struct meta_commit *c,
                     uint64_t ino,
                     const struct commit_piece *pieces,
                     size_t n,
                     uint64_t end);
/* Apply it. Answers the op's error, positive. */
int meta_commit_run(struct meta_commit *c);

/* All of this for one file and one new object. */
int meta_commit_pieces(struct meta_fixture *f,
                       uint64_t ino,
                       const struct commit_piece *pieces,
                       size_t n);

/* The file's extents in words, like "0+4096@1:0 8192+3=abc": 4096 bytes from
 * the beginning of object 1, and three inline; encrypted ones end with ~ and
 * their position. Good until the next call. */
const char *meta_commit_layout(struct meta_fixture *f, uint64_t ino);

/* How many bytes of an object are live. */
int64_t meta_commit_live(struct meta_fixture *f, uint64_t serial);
