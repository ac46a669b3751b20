/* Counts what this gateway writes below each prefix, to decide which new
 * directories are worth an operation across shards. A *prefix* is the start of
 * a key up to and including a slash, or is empty.
 *
 * The counts are hints, and take a fixed amount of memory, in which busy
 * prefixes displace quiet ones. Thread-safe. No function makes an RPC. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "client/api/fs_whole.h"

/* A prefix is *busy* once this many files have been written below it. */
constexpr unsigned PREFIX_LOAD_BUSY = 256;

/* Its new directories are spread if it has had this many files for each. */
constexpr unsigned PREFIX_LOAD_FILES = 16;

/* So many others are spread in each bucket, because a program that names its
 * directories by a hash creates them all before it fills any. */
constexpr unsigned PREFIX_LOAD_ADVANCE = 256;

struct prefix_load;

/* Returns NULL when out of memory. */
struct prefix_load *prefix_load_new(void);
void prefix_load_free(struct prefix_load *load); /* NULL is allowed */

/* Count an object or a part for all prefixes of its key. */
void prefix_load_add(struct prefix_load *load,
                     uint64_t bucket,
                     const char *key);

/* The arguments for fs_whole_choose_slot(). */
struct prefix_plan {
    enum fs_spread spread;
    uint64_t turn;
};

/* Plan the directory of `key` that follows its prefix of `parent_size` bytes.
 * Concurrent requests for one directory get the same plan. */
struct prefix_plan prefix_load_plan(struct prefix_load *load,
                                    uint64_t bucket,
                                    const char *key,
                                    size_t parent_size);
