/* Loads a group's state from the log, and verifies all of it. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "storaged/raft/log/raft_log_internal.h"
#include "storaged/raft/log/raft_members.h"

int raft_log_groups(struct raft_log *log, uint32_t **ret_groups, size_t *ret_n)
{
    sqlite3_stmt *statement = log_statement(log, LOG_REPLICA_ALL);
    uint32_t *groups = nullptr;
    size_t n = 0;
    int rc = raft_log_has_failed(log) ? -EIO : 0;

    SQL_FOR_ROWS (statement, &rc) {
        int64_t group = sqlite3_column_int64(statement, 0);

        rc = group >= 0 && group <= UINT32_MAX ? ARRAY_GROW(&groups, n)
                                               : -EBADMSG;
        if (rc != 0) {
            break;
        }
        groups[n++] = (uint32_t)group;
    }
    if (rc != 0) {
        free(groups);
        return rc;
    }
    *ret_groups = groups;
    *ret_n = n;
    return 0;
}

/* Verify the checksum in `column` of the current row. It covers the group, the
 * preceding columns and the bytes of `bytes_column` (-1: none). */
static bool is_row_whole(sqlite3_stmt *statement,
                         uint32_t group,
                         int column,
                         int bytes_column)
{
    int64_t row[8] = { group };
    const void *bytes = "";
    size_t size = 0;

    for (int i = 0; i < column; i++) {
        row[i + 1] = sqlite3_column_int64(statement, i);
    }
    if (bytes_column >= 0) {
        size = (size_t)sqlite3_column_bytes(statement, bytes_column);
        bytes = size > 0 ? sqlite3_column_blob(statement, bytes_column) : "";
    }
    return bytes != nullptr &&
           sqlite3_column_int64(statement, column) ==
               log_row_checksum(row, (size_t)column + 1, bytes, size);
}

static int load_replica(struct raft_log *log,
                        uint32_t group,
                        struct raft_saved *saved,
                        struct errmsg *msg)
{
    sqlite3_stmt *statement = log_query(log, LOG_REPLICA_GET, group);
    int rc = meta_sql_row(statement);

    if (rc != 0) {
        return rc;
    }
    if (!is_row_whole(statement, group, 3, -1)) {
        errmsg_set(msg, "term and vote do not match their checksum");
        rc = -EBADMSG;
    }
    saved->replica = meta_sql_u64(statement, 0);
    saved->term = meta_sql_u64(statement, 1);
    saved->vote = meta_sql_u64(statement, 2);
    (void)sqlite3_reset(statement);
    return rc;
}

static int load_snapshot(struct raft_log *log,
                         uint32_t group,
                         struct raft_saved *saved,
                         struct errmsg *msg)
{
    sqlite3_stmt *statement = log_query(log, LOG_SNAPSHOT_GET, group);
    struct raft_snapshot_ref *snapshot = &saved->snapshot;
    int rc = meta_sql_row(statement);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    snapshot->index = meta_sql_u64(statement, 0);
    snapshot->term = meta_sql_u64(statement, 1);
    snapshot->members_index = meta_sql_u64(statement, 2);
    if (!is_row_whole(statement, group, 3, 4) || snapshot->index == 0 ||
        raft_members_decode(sqlite3_column_blob(statement, 4),
                            (size_t)sqlite3_column_bytes(statement, 4),
                            &snapshot->members) != 0) {
        errmsg_set(msg, "the snapshot record is damaged");
        rc = -EBADMSG;
    }
    (void)sqlite3_reset(statement);
    return rc;
}

/* Load the current row of LOG_ENTRY_ALL or LOG_ENTRY_GET. */
static int load_entry(sqlite3_stmt *statement,
                      uint32_t group,
                      struct log_entry *ret_entry,
                      struct errmsg *msg)
{
    size_t size = (size_t)sqlite3_column_bytes(statement, 4);
    struct log_entry entry = {
        .index = meta_sql_u64(statement, 0),
        .term = meta_sql_u64(statement, 1),
        .kind = (enum entry_kind)sqlite3_column_int(statement, 2),
    };

    if (!is_row_whole(statement, group, 3, 4) || size > RAFT_DATA_MAX) {
        errmsg_set(msg, "entry %" PRIu64 " does not match its checksum",
                   entry.index);
        return -EBADMSG;
    }
    entry.size = (uint32_t)size;
    entry.data = buf_new(size);
    if (entry.data == nullptr) {
        return -ENOMEM;
    }
    if (size > 0) {
        memcpy(entry.data->data, sqlite3_column_blob(statement, 4), size);
    }
    *ret_entry = entry;
    return 0;
}

static int load_entries(struct raft_log *log,
                        uint32_t group,
                        bool keeps_data,
                        struct raft_saved *saved,
                        struct errmsg *msg)
{
    sqlite3_stmt *statement = log_query(log, LOG_ENTRY_ALL, group);
    int rc = 0;

    SQL_FOR_ROWS (statement, &rc) {
        struct log_entry entry;

        rc = ARRAY_GROW(&saved->entries, saved->n_entries);
        if (rc == 0) {
            rc = load_entry(statement, group, &entry, msg);
        }
        if (rc != 0) {
            break;
        }
        if (!keeps_data && entry.kind != ENTRY_CHANGE) {
            buf_unref(entry.data);
            entry.data = nullptr;
        }
        saved->entries[saved->n_entries++] = entry;
    }
    return rc;
}

int raft_log_read(struct raft_log *log,
                  uint32_t group,
                  const struct log_entry *entry,
                  struct buf **ret_data)
{
    sqlite3_stmt *statement = log_statement(log, LOG_ENTRY_GET);
    struct log_entry stored = { 0 };
    int rc;

    if (raft_log_has_failed(log) || log->in_turn) {
        return -EIO;
    }
    meta_sql_bind(statement, SQL_VALUES(group, entry->index, entry->term));
    rc = meta_sql_row(statement);
    if (rc == 0) {
        rc = load_entry(statement, group, &stored, nullptr);
        (void)sqlite3_reset(statement);
    }
    *ret_data = stored.data;
    return rc == -ENOENT ? -EBADMSG : rc;
}

static int load_group(struct raft_log *log,
                      uint32_t group,
                      bool keeps_data,
                      struct raft_saved *ret_saved,
                      struct errmsg *msg)
{
    struct raft_saved saved = { 0 };
    struct errmsg why = { "" };
    int rc;

    if (raft_log_has_failed(log) || log->in_turn) {
        return -EIO;
    }
    rc = load_replica(log, group, &saved, &why);
    if (rc == -ENOENT) {
        return rc;
    }
    if (rc == 0) {
        rc = load_snapshot(log, group, &saved, &why);
    }
    if (rc == 0) {
        rc = load_entries(log, group, keeps_data, &saved, &why);
    }
    if (rc == 0) {
        rc = raft_saved_check(&saved, &why);
    }
    if (rc != 0) {
        errmsg_set(msg, "the Raft log of group %" PRIu32 " %s: %s", group,
                   rc == -ENOEXEC ? "cannot be read" : "is damaged",
                   why.text[0] != '\0' ? why.text : err_text(rc));
        raft_saved_close(&saved);
        return rc;
    }
    *ret_saved = saved;
    return 0;
}

int raft_log_load(struct raft_log *log,
                  uint32_t group,
                  struct raft_saved *ret_saved,
                  struct errmsg *msg)
{
    return load_group(log, group, true, ret_saved, msg);
}

int raft_log_load_outline(struct raft_log *log,
                          uint32_t group,
                          struct raft_saved *ret_saved,
                          struct errmsg *msg)
{
    return load_group(log, group, false, ret_saved, msg);
}
