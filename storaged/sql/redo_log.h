/* The redo log of a database: the file `NAME-redo` beside `NAME`.
 *
 * A commit of SQLite writes several pages, however small the change. With a
 * redo log the database's owner keeps one transaction open instead, and makes
 * each change durable as one record here. After a crash it replays the records.
 *
 * R1 A record counts only with the salt that the database holds. Each commit
 *    after a record stores a new random salt, which voids all records at once.
 * R2 A record is durable before the next one is written, and shares no sector
 *    with it. So only the last one can be torn, and that was not acknowledged.
 * R3 The seal `NAME-redo-seal` (page_seal.h) counts the durable records. Fewer
 *    valid ones than that are damage, not a torn write. A gap, or an unreadable
 *    block after the last valid record, is also damage. Damage is accepted,
 *    with a warning, only if neither the log nor the database has a seal.
 *
 * The file is preallocated, and written with direct I/O where the filesystem
 * has it. Records start at multiples of 4,096 bytes. If sectors are larger, the
 * rest of a record's last sector is filled with *padding*: records without
 * data, which count for nothing above. A reader thus needs no sector size.
 * Numbers are little-endian.
 *
 *    0  checksum  4 bytes: CRC32C of the rest, continued from the offset
 *    4  size      4 bytes, of the data
 *    8  salt      8 bytes, never 0
 *   16  data
 *
 * For one thread at a time. `path` is always that of the database. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#define REDO_LOG_SUFFIX      "-redo"
#define REDO_LOG_SEAL_SUFFIX "-redo-seal"

constexpr unsigned REDO_LOG_SIZE = 2u << 20;
constexpr unsigned REDO_RECORD_MAX = 128u << 10; /* with the header */

struct redo_log;

/* Open the log for writing, and create it if necessary. It takes no record
 * before redo_log_restart(). Errors: -ENOMEM, -ENAMETOOLONG; those of open(2),
 * write(2) and fsync(2) */
MUST_CHECK int redo_log_open(const char *path, struct redo_log **ret_log);
void redo_log_close(struct redo_log *log); /* NULL is allowed */

/* Whether both files still have their names, and the log its size. */
bool redo_log_is_in_place(const struct redo_log *log);

/* Start over with `salt`, which the database holds durably. It is not 0. */
void redo_log_restart(struct redo_log *log, uint64_t salt);

/* Add bytes to the next record. Returns false if they do not fit; the log must
 * then be restarted before it takes another record. */
bool redo_log_add(struct redo_log *log, const void *data, size_t size);

/* Make the record, which has data, durable. After an error it may or may not
 * be. Errors: -EIO, -ENOSPC */
MUST_CHECK int redo_log_commit(struct redo_log *log);

/* Overwrite the log with zeros, if it exists. No record may have the database's
 * salt. Errors: -ENOMEM, -ENAMETOOLONG; those of open(2), write(2) and fsync(2)
 */
MUST_CHECK int redo_log_erase(const char *path);

/* `data` is borrowed. An error ends the replay. */
typedef int redo_record_cb(void *context, const uint8_t *data, size_t size);

/* Sync the log, and pass the records with `salt` to `replay`, in order.
 * Errors: -EBADMSG records are missing (R3); -EIO, -ENOMEM; those
 * of open(2) and of `replay` */
MUST_CHECK int redo_log_replay(const char *path,
                               uint64_t salt,
                               redo_record_cb *replay,
                               void *context);
