/* The table of the names that databases give to their files. */
#include "common/database_name.h"

#include <string.h>

/* A name consists of a stem and a rule's suffix. */
struct rule {
    const char *suffix;
    enum database_role role;
    bool needs_stem;
    /* If set, the name has no stem, and this is the name of the database.
     * Otherwise the stem is. */
    const char *database;
};

/* No name matches two rules. */
static const struct rule rules[] = {
    { "-journal", DATABASE_SQLITE_JOURNAL, .needs_stem = true },
    { "-wal", DATABASE_SQLITE_WAL, .needs_stem = true },
    { "-shm", DATABASE_SQLITE_WAL_INDEX, .needs_stem = true },
    { "-lock", DATABASE_LMDB_LOCK, .needs_stem = false }, /* MDB_NOSUBDIR */
    { "lock.mdb", DATABASE_LMDB_LOCK, .database = "data.mdb" },
};

/* The rule that the name matches, or NULL. */
static const struct rule *find_rule(const char *name, size_t *ret_stem_length)
{
    size_t length = strlen(name);

    for (size_t i = 0; i < sizeof rules / sizeof *rules; i++) {
        const struct rule *rule = &rules[i];
        size_t n = strlen(rule->suffix);

        if (length >= n && memcmp(name + length - n, rule->suffix, n) == 0 &&
            (length > n ? rule->database == nullptr : !rule->needs_stem)) {
            *ret_stem_length = length - n;
            return rule;
        }
    }
    return nullptr;
}

struct database_name database_name_parse(const char *name)
{
    size_t stem_length = 0;
    const struct rule *rule = find_rule(name, &stem_length);

    return (struct database_name){ rule != nullptr ? rule->role
                                                   : DATABASE_NO_ROLE,
                                   stem_length };
}

bool database_name_is_sqlite(enum database_role role)
{
    return role == DATABASE_SQLITE_JOURNAL || role == DATABASE_SQLITE_WAL ||
           role == DATABASE_SQLITE_WAL_INDEX;
}

bool database_name_belongs_to(const char *name,
                              enum database_role role,
                              const char *database)
{
    size_t stem_length = 0;
    const struct rule *rule = find_rule(name, &stem_length);

    if (rule == nullptr || rule->role != role) {
        return false;
    }
    return rule->database != nullptr
               ? strcmp(database, rule->database) == 0
               : strlen(database) == stem_length &&
                     memcmp(name, database, stem_length) == 0;
}
