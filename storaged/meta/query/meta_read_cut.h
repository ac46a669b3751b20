/* Queries of the cuts of files (storaged/meta/db/meta_cut.h). A shard whose
 * feature level is too low has none. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/db/meta_cut.h"

struct meta_reader;

/* The first cut of the file that ends after `offset`.
 * Errors: -ENOENT; those of SQLite */
MUST_CHECK int meta_read_cut(struct meta_reader *reader,
                             uint64_t ino,
                             uint64_t offset,
                             struct meta_cut *ret_cut);

/* The lowest inode number above `after` that has a cut, and the start of its
 * first one. Errors: -ENOENT; those of SQLite */
MUST_CHECK int meta_read_cut_file(struct meta_reader *reader,
                                  uint64_t after,
                                  uint64_t *ret_ino,
                                  uint64_t *ret_start);
