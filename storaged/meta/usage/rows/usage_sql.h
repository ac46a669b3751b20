/* The tables of exact parents, usage and quotas, and the statements on them.
 * docs/design/usage.md describes how they work together.
 *
 *   link(ino, entry)       further names of an inode: see parents.h. `entry` is
 *                          "PARENT/NAME"
 *   link_offer(ino, parent, name), name_pass   the conversion of older inodes:
 *                          see name_pass.h
 *   usage(base, directory, owner)   a *share*: what the inodes of the slot
 *                          `base >> 53` add to a directory; see usage_shares.h
 *   usage_in(directory, owner, slot)   the shares delivered from other slots
 *   quota(kind, id)        the limits, in shard 0
 *
 * All functions may fail with the errors of SQLite. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"
#include "storaged/sql/meta_sql.h"

#define USAGE_SCHEMA                                                        \
    "CREATE TABLE link(ino INTEGER, entry BLOB, parent INTEGER, name BLOB," \
    " PRIMARY KEY (ino, entry)) WITHOUT ROWID;"                             \
    "CREATE TABLE link_offer(ino INTEGER, parent INTEGER, name BLOB,"       \
    " PRIMARY KEY (ino, parent, name)) WITHOUT ROWID;"                      \
    "CREATE TABLE name_pass(id INTEGER PRIMARY KEY, parent, name BLOB);"    \
    "INSERT INTO name_pass VALUES (1, 0, x'');"                             \
    "CREATE TABLE usage(base INTEGER, directory INTEGER, owner INTEGER,"    \
    " bytes, files, changed, is_dirty, up, up_bytes, up_files,"             \
    " PRIMARY KEY (base, directory, owner)) WITHOUT ROWID;"                 \
    "CREATE INDEX usage_dirty ON usage(base, directory, owner)"             \
    " WHERE is_dirty;"                                                      \
    "CREATE TABLE usage_in(directory INTEGER, owner INTEGER, slot INTEGER," \
    " bytes, files, era, version, PRIMARY KEY (directory, owner, slot))"    \
    " WITHOUT ROWID;"                                                       \
    "CREATE TABLE quota(kind INTEGER, id INTEGER, bytes_max, files_max,"    \
    " path BLOB, PRIMARY KEY (kind, id)) WITHOUT ROWID;"

/* The value of name_pass.parent once the shard has passed all its entries. */
constexpr int64_t NAME_PASS_END = INT64_MAX;

enum usage_statement {
    USAGE_LINK_INSERT,
    USAGE_LINK_DELETE,
    USAGE_LINK_PARENT,
    USAGE_OFFER_INSERT,
    USAGE_OFFER_DELETE,
    USAGE_OFFER_DELETE_ALL,
    USAGE_INODE_ADOPT,
    USAGE_PASS_GET,
    USAGE_PASS_PUT,
    USAGE_PASS_RESTART,
    USAGE_PASS_DELETE,
    USAGE_SHARE_ADD_AGAIN,
    USAGE_SHARE_ADD,
    USAGE_SHARE_TOUCH,
    USAGE_SHARE_TOUCH_ALL,
    USAGE_SHARE_DIRTY,
    USAGE_SHARE_CLEAN,
    USAGE_SHARE_DELETE,
    USAGE_IN_PUT,
    USAGE_IN_SUM,
    USAGE_IN_DELETE,
    USAGE_IN_FORGET,
    USAGE_IN_ERA,
    USAGE_RECOVERY_GET,
    USAGE_RECOVERY_BEGIN,
    USAGE_RECOVERY_END,
    USAGE_QUOTA_PUT,
    USAGE_QUOTA_DELETE,
    USAGE_QUOTA_ALL,
    USAGE_TOTALS,
    USAGE_COUNTERS,
    USAGE_ENTRIES,
    USAGE_INTENTS,
    USAGE_AUDIT,
    USAGE_STATEMENTS
};

/* The statements in use on a connection. Initialize with only `connection`. */
struct usage_sql {
    struct meta_sql *connection;                /* borrowed */
    sqlite3_stmt *statements[USAGE_STATEMENTS]; /* borrowed from it */
};

/* The parameters of a statement: integers, and then optionally bytes. */
struct usage_values {
    int64_t integers[7];
    const ProtobufCBinaryData *bytes; /* borrowed until the statement's reset */
};

#define USAGE_VALUES(...) \
    (&(struct usage_values){ .integers = { __VA_ARGS__ } })

/* Reset the queries that have not reached their last row. */
void usage_sql_close(struct usage_sql *sql);

/* Bind a statement. */
MUST_CHECK int usage_sql_bind(struct usage_sql *sql,
                              enum usage_statement which,
                              const struct usage_values *values,
                              sqlite3_stmt **ret_statement);

/* Run a statement that returns no rows. */
MUST_CHECK int usage_sql_run(struct usage_sql *sql,
                             enum usage_statement which,
                             const struct usage_values *values);

/* Like usage_sql_run(). Errors: -ENOENT it has changed no row */
MUST_CHECK int usage_sql_change(struct usage_sql *sql,
                                enum usage_statement which,
                                const struct usage_values *values);

/* Read `n` columns of a query's first row. Errors: -ENOENT there is none */
MUST_CHECK int usage_sql_get(struct usage_sql *sql,
                             enum usage_statement which,
                             const struct usage_values *values,
                             size_t n,
                             int64_t ret_columns[]);
