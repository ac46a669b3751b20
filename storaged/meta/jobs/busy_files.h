/* Decides when to compact fragmented files that are never idle, such as logs
 * and disk images.
 *
 * Once per period, the part by which such a file has grown is due. So is a
 * *sweep* for heavily overwritten parts, if the file has gained fragments since
 * the last one began. The state is this leader's own; a new leader starts at
 * the beginning of each file. Not thread-safe. */
#pragma once

#include <stdint.h>

#include "common/hash_table.h"
#include "storaged/meta/query/meta_read_rewrite.h"

/* Maximum number of files tracked at a time; further ones are handled later. */
constexpr unsigned BUSY_FILES_MAX = 8192;

/* A zeroed struct is an empty set. */
struct busy_files {
    struct hash_table by_ino; /* owned entries */
};

void busy_files_close(struct busy_files *files);

/* Remember the file for the next scan. Returns whether it was known already. */
bool busy_files_track(struct busy_files *files,
                      const struct meta_rewrite_item *note,
                      int64_t now_ms);

/* Record that a scan of the rewrite queue has found the file in use. Returns
 * true if it is due, from `*ret_offset` to its size. `now_ms` is in
 * clock_mono_ms(). */
bool busy_files_visit(struct busy_files *files,
                      const struct meta_rewrite_item *note,
                      int64_t now_ms,
                      int64_t period_ms,
                      uint64_t *ret_offset);

/* Record that the due part of the file has been compacted. */
void busy_files_advance(struct busy_files *files,
                        const struct meta_rewrite_item *note);

/* The offset at which the sweep of a visited file continues, or NULL if none is
 * due. The caller advances it, to UINT64_MAX at the end of the file. It is
 * borrowed until the scan ends. */
uint64_t *busy_files_sweep(struct busy_files *files, uint64_t ino);

/* After a complete scan, forget the files that it has not visited. */
void busy_files_end_scan(struct busy_files *files);
