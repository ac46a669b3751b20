#include "storaged/meta/query/meta_read_census.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/map/realm_set.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/session_number.h"
#include "common/object/ec.h"
#include "common/object/policy.h"
#include "storaged/meta/db/meta_inode.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_internal.h"

struct search {
    struct meta_sql *sql; /* borrowed */
    uint32_t width_max;
    struct realm_set *realms;   /* borrowed from the reply */
    Gabion__CensusReply *reply; /* borrowed; `from` is the position */
    uint32_t disk_class;
};

struct table {
    const char *query; /* the rows from the key ?1 on, in order */
    /* Examines a row, and returns the next key that matters. */
    uint64_t (*visit)(const struct search *search, sqlite3_stmt *row);
    bool seeks; /* the query starts again at that key */
};

static void note_policy(const struct search *search,
                        uint32_t policy,
                        uint64_t ino)
{
    const uint32_t tiers[] = { policy_hot(policy), policy_cold(policy) };

    for (size_t i = 0; i < 2; i++) {
        if (policy_k(tiers[i]) + policy_m(tiers[i]) > search->width_max &&
            (search->disk_class == DISK_CLASS_ANY ||
             search->disk_class == policy_class(tiers[i]))) {
            search->reply->policy = tiers[i];
            search->reply->ino = ino;
        }
    }
}

static uint64_t visit_policy(const struct search *search, sqlite3_stmt *row)
{
    note_policy(search, (uint32_t)meta_sql_u64(row, 1), meta_sql_u64(row, 2));
    return meta_sql_u64(row, 0) + 1;
}

/* Note the realm, and skip to the next wanted one. The cost therefore does not
 * depend on the number of files. */
static uint64_t visit_inode(const struct search *search, sqlite3_stmt *row)
{
    uint64_t prefix = meta_sql_u64(row, 0) >> INO_REALM_SHIFT;

    realm_set_remove(search->realms, (uint32_t)(prefix % OBJECT_REALMS_MAX));
    for (unsigned i = 1; i < OBJECT_REALMS_MAX; i++) {
        if (realm_set_has(search->realms,
                          (uint32_t)((prefix + i) % OBJECT_REALMS_MAX))) {
            return (prefix + i) << INO_REALM_SHIFT;
        }
    }
    return UINT64_MAX;
}

static uint64_t visit_object(const struct search *search, sqlite3_stmt *row)
{
    uint64_t bits = meta_sql_u64(row, 0) >> OBJECT_REALM_SHIFT;

    realm_set_remove(search->realms, object_realm_at(bits));
    while (bits <= INT64_MAX >> OBJECT_REALM_SHIFT &&
           !realm_set_has(search->realms, object_realm_at(bits))) {
        bits++;
    }
    return bits << OBJECT_REALM_SHIFT;
}

static uint64_t visit_session(const struct search *search, sqlite3_stmt *row)
{
    realm_set_remove(search->realms,
                     session_number_client(meta_sql_u64(row, 0)));
    return meta_sql_u64(row, 0) + 1;
}

/* Live rows come before old ones, so that a row is not missed as it becomes
 * old. */
static const struct table policy_tables[] = {
    { "SELECT ino, policy, ino FROM inode WHERE ino >= ?1 ORDER BY ino",
      visit_policy, false },
    { "SELECT id, policy, 0 FROM old_inode WHERE id >= ?1 ORDER BY id",
      visit_policy, false },
    { nullptr, nullptr, false }, /* the stored objects: see note_stored() */
};

static const struct table realm_tables[] = {
    { "SELECT id FROM session WHERE id >= ?1 ORDER BY id", visit_session,
      false },
    { "SELECT ino FROM inode WHERE ino >= ?1 ORDER BY ino", visit_inode, true },
    { "SELECT ino FROM old_inode WHERE ino >= ?1 ORDER BY ino", visit_inode,
      true },
    { "SELECT session FROM object WHERE session >= ?1 ORDER BY session",
      visit_object, true },
};

/* Errors: -ENOENT the table has ended; those of SQLite */
static int read_rows(const struct search *search, const struct table *table)
{
    uint64_t *from = &search->reply->from;
    sqlite3_stmt *rows = nullptr;
    int rc = 0;

    for (unsigned i = 0; i < META_CENSUS_ROWS && rc == 0; i++) {
        if (i == 0 || table->seeks) {
            (void)sqlite3_reset(rows);
            rc = *from > INT64_MAX ? -ENOENT
                                   : meta_sql_query(search->sql, table->query,
                                                    SQL_VALUES(*from), &rows);
        }
        if (rc == 0) {
            rc = meta_sql_row(rows);
        }
        if (rc == 0) {
            *from = table->visit(search, rows);
        }
    }
    (void)sqlite3_reset(rows);
    return rc;
}

/* Errors: as read_rows() */
static int note_stored(struct meta_reader *reader, const struct search *search)
{
    uint32_t stored[META_POLICIES_MAX];
    size_t n = 0;
    int rc = meta_read_policies(reader, stored, &n);

    for (size_t i = 0; i < n; i++) {
        note_policy(search, stored[i], 0);
    }
    return rc != 0 ? rc : -ENOENT;
}

static int step(struct meta_reader *reader,
                const Gabion__CensusRequest *request,
                Gabion__CensusReply *reply)
{
    struct search search = { &reader->sql, request->width_max, nullptr, reply,
                             request->disk_class };
    const struct table *tables = policy_tables;
    size_t n_tables = sizeof policy_tables / sizeof *tables;
    int rc;

    if (request->width_max == 0 && request->disk_class == DISK_CLASS_ANY) {
        if (request->realms.len != sizeof *search.realms) {
            return -EINVAL;
        }
        search.realms = malloc(sizeof *search.realms);
        if (search.realms == nullptr) {
            return -ENOMEM;
        }
        memcpy(search.realms, request->realms.data, sizeof *search.realms);
        reply->realms =
            (ProtobufCBinaryData){ sizeof *search.realms, search.realms->bits };
        tables = realm_tables;
        n_tables = sizeof realm_tables / sizeof *tables;
    }
    if (request->table >= n_tables) {
        return -EINVAL;
    }
    reply->table = request->table;
    reply->from = request->from;
    rc = tables[reply->table].query != nullptr
             ? read_rows(&search, &tables[reply->table])
             : note_stored(reader, &search);
    if (rc == -ENOENT) {
        reply->from = 0;
        reply->end = ++reply->table == n_tables;
        return 0;
    }
    return rc;
}

int meta_read_census(struct meta_reader *reader,
                     const Gabion__CensusRequest *request,
                     Gabion__CensusReply **ret_reply)
{
    Gabion__CensusReply *reply = malloc(sizeof *reply);
    int rc;

    if (reply == nullptr) {
        return -ENOMEM;
    }
    gabion__census_reply__init(reply);
    rc = step(reader, request, reply);
    return meta_reader_finish(rc, &reply->base, &reply->error, ret_reply);
}

/* Search the current coding, and add to `*n_rows`.
 * Errors: -ENOENT it has ended; those of meta_read_outdated() */
static int find_outdated(struct meta_sql *sql,
                         struct meta_outdated_search *search,
                         size_t *n_rows)
{
    uint32_t k = search->coding_index % EC_K_MAX + 1;
    uint32_t m = search->coding_index / EC_K_MAX;
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(
        sql,
        "SELECT o.session, o.serial, policy, nlink > 0 AND (mode >> 32) & ?5 = "
        "0"
        " FROM object o INDEXED BY object_policy LEFT JOIN extent e"
        " ON e.session = o.session AND e.serial = o.serial AND e.session <> 0"
        " LEFT JOIN inode USING (ino) WHERE k = ?1 AND m = ?2"
        " AND (o.session, o.serial) >= (?3, ?4) ORDER BY o.session, o.serial",
        SQL_VALUES(k, m, search->from.session, search->from.serial,
                   META_INODE_RETAINED),
        &rows);

    while (rc == 0 && search->found == 0 && (rc = meta_sql_row(rows)) == 0) {
        const struct object_id id = meta_sql_object(rows, 0);
        uint32_t policy = (uint32_t)meta_sql_u64(rows, 2);

        if (meta_sql_u64(rows, 3) != 0 &&
            (policy == 0 || policy_least_m(policy) > m)) {
            search->found = policy_pack(k, m);
        } else if (++*n_rows > META_OUTDATED_ROWS &&
                   object_id_compare(&id, &search->from) != 0) {
            rc = -EINPROGRESS;
        }
        search->from = id;
    }
    (void)sqlite3_reset(rows);
    return rc;
}

int meta_read_outdated(struct meta_reader *reader,
                       struct meta_outdated_search *search)
{
    size_t n_rows = 0;

    search->found = 0;
    for (; search->coding_index < search->default_m * EC_K_MAX;
         search->coding_index++) {
        int rc = find_outdated(&reader->sql, search, &n_rows);

        if (rc != -ENOENT) {
            return rc;
        }
        search->from = (struct object_id){ 0 };
    }
    return 0;
}
