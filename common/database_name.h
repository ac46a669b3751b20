/* Recognizes the files that SQLite and LMDB keep beside a database, by their
 * names. A name is one component of a path. Thread-safe. */
#pragma once

#include <stddef.h>

enum database_role {
    DATABASE_NO_ROLE,          /* any other file, including a database itself */
    DATABASE_SQLITE_JOURNAL,   /* the rollback journal */
    DATABASE_SQLITE_WAL,       /* the write-ahead log */
    DATABASE_SQLITE_WAL_INDEX, /* the log's index, which processes map */
    DATABASE_LMDB_LOCK,        /* the lock file, which processes map */
};

struct database_name {
    enum database_role role;
    /* The name begins with that of its database, which has this length. It is
     * 0 for lock.mdb, and for a file without a role. */
    size_t stem_length;
};

struct database_name database_name_parse(const char *name);

/* Whether the role is one of SQLite's. */
bool database_name_is_sqlite(enum database_role role);

/* Whether the file `name` has the role for the file `database` beside it. */
bool database_name_belongs_to(const char *name,
                              enum database_role role,
                              const char *database);
