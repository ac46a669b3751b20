/* Creates the database file of a shard, and checks the format, the cluster and
 * the shard that a file records. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/encoding.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_inode.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/schema_check.h"

constexpr int META_APPLICATION_ID = 0x4761624d; /* "GabM" */

/* The statement that makes the root directory, where it belongs. NULL when out
 * of memory. */
static char *root_sql(const struct meta_shard_id *id, int64_t now_ns)
{
    if (id->shard != 0) {
        return sqlite3_mprintf("");
    }
    return sqlite3_mprintf("INSERT INTO inode(" META_INODE_COLUMNS
                           ") VALUES (%u, %u, 2, 0, 0, 0, 0, 0, %lld, %lld, "
                           "%lld, 1, 0, %u, 1, 0, 0, 0)",
                           META_ROOT_INO, S_IFDIR | 0755, (long long)now_ns,
                           (long long)now_ns, (long long)now_ns, META_ROOT_INO);
}

/* The map, as SQLite writes a blob: x'...'. NULL when out of memory. */
static char *blob_sql(const struct cluster_map *map)
{
    Gabion__ClusterMap *message = cluster_map_encode(map);
    size_t size =
        message != nullptr ? gabion__cluster_map__get_packed_size(message) : 0;
    uint8_t *bytes = malloc(size + 1);
    char *text = malloc(2 * size + 4);

    if (message != nullptr && bytes != nullptr && text != nullptr) {
        (void)gabion__cluster_map__pack(message, bytes);
        memcpy(text, "x'", 3);
        encoding_to_hex(bytes, size, text + 2);
        memcpy(text + 2 + 2 * size, "'", 2);
    } else {
        free(text);
        text = nullptr;
    }
    free(bytes);
    gabion__cluster_map__free_unpacked(message, nullptr);
    return text;
}

/* The statement that inserts the first map, where it belongs. NULL when out of
 * memory. */
static char *map_sql(const struct meta_shard_id *id,
                     const struct cluster_map *map)
{
    char *blob;
    char *sql;

    if (id->shard != 0 || map == nullptr) {
        return sqlite3_mprintf("");
    }
    blob = blob_sql(map);
    sql = blob != nullptr
              ? sqlite3_mprintf("INSERT INTO cluster_map VALUES (1, %lld, %s);",
                                (long long)map->version, blob)
              : nullptr;
    free(blob);
    return sql;
}

int meta_schema_create(const char *path,
                       uint64_t cluster,
                       const struct meta_shard_id *id,
                       int64_t created_ns,
                       const struct cluster_map *map,
                       struct errmsg *msg)
{
    char *root = root_sql(id, created_ns);
    char *first_map = map_sql(id, map);
    char *sql = sqlite3_mprintf(
        "PRAGMA application_id=%d; %s"
        "INSERT INTO meta VALUES ('format', %d), ('cluster', %lld),"
        " ('shard', %u), ('first_slot', %u), ('last_slot', %u);"
        "INSERT INTO counter VALUES (1, 0, %u, 1, 1, %d, 0, 1, 1, 1, 0, 0,"
        " 1);"
        "%s;%s",
        META_APPLICATION_ID, meta_base_schema, META_FORMAT_BASE,
        (long long)cluster, id->shard, id->first_slot, id->last_slot,
        META_ROOT_INO + 1, id->shard == 0, root,
        first_map != nullptr ? first_map : "");
    int rc = -ENOMEM;

    if (root != nullptr && first_map != nullptr && sql != nullptr) {
        rc = meta_create(path, "metadata database", sql, msg);
    }
    sqlite3_free(sql);
    sqlite3_free(first_map);
    sqlite3_free(root);
    return rc;
}

/* What the table `meta` says. */
enum meta_key {
    KEY_FORMAT,
    KEY_CLUSTER,
    KEY_SHARD,
    KEY_FIRST_SLOT,
    KEY_LAST_SLOT,
    N_KEYS
};

static bool is_known_format(int64_t format)
{
    return format >= META_FORMAT_BASE && format <= META_FORMAT_MAX;
}

/* Returns -EINVAL. */
static int refuse_format(const char *path, int64_t format, struct errmsg *msg)
{
    errmsg_set(msg,
               "%s has format %" PRId64
               ", but this program supports formats %d to %d: "
               "use the version of Gabion that wrote it",
               path, format, META_FORMAT_BASE, META_FORMAT_MAX);
    return -EINVAL;
}

/* Errors: -EBADMSG not ours, or damaged; those of SQLite */
static int read_keys(struct meta_sql *sql, int64_t ret_values[N_KEYS])
{
    static const char *const queries[N_KEYS] = {
        "SELECT value FROM meta WHERE key = 'format'",
        "SELECT value FROM meta WHERE key = 'cluster'",
        "SELECT value FROM meta WHERE key = 'shard'",
        "SELECT value FROM meta WHERE key = 'first_slot'",
        "SELECT value FROM meta WHERE key = 'last_slot'",
    };
    int64_t application = 0;
    int rc = meta_sql_integer(sql, "PRAGMA application_id", &application);

    if (rc == 0 && application != META_APPLICATION_ID) {
        return -EBADMSG;
    }
    for (size_t i = 0; rc == 0 && i < N_KEYS; i++) {
        rc = meta_sql_integer(sql, queries[i], &ret_values[i]);
        if (i == KEY_FORMAT && rc == 0 && !is_known_format(ret_values[i])) {
            break; /* the others may be called otherwise there */
        }
    }
    return schema_classify(sql->handle, meta_base_schema, rc);
}

/* Describe an error of read_keys(), and return it. */
static int refuse_unreadable(const char *path, int rc, struct errmsg *msg)
{
    errmsg_set(msg, "%s %s (%s)", path,
               rc == -ENOEXEC
                   ? "cannot be read"
                   : "is not a metadata database of Gabion, or is damaged",
               err_text(rc));
    return rc;
}

int meta_schema_check(struct meta_sql *sql,
                      const char *path,
                      uint64_t cluster,
                      const struct meta_shard_id *id,
                      struct errmsg *msg)
{
    int64_t found[N_KEYS] = { 0 };
    int rc = read_keys(sql, found);

    if (rc != 0) {
        return refuse_unreadable(path, rc, msg);
    }
    if (!is_known_format(found[KEY_FORMAT])) {
        return refuse_format(path, found[KEY_FORMAT], msg);
    }
    if ((uint64_t)found[KEY_CLUSTER] != cluster ||
        found[KEY_SHARD] != id->shard ||
        found[KEY_FIRST_SLOT] != id->first_slot ||
        found[KEY_LAST_SLOT] != id->last_slot) {
        errmsg_set(msg,
                   "%s belongs to shard %" PRId64 " (slots %" PRId64
                   "..%" PRId64 ") of cluster %016" PRIx64
                   ", not to shard %u (slots %u..%u) of cluster %016" PRIx64,
                   path, found[KEY_SHARD], found[KEY_FIRST_SLOT],
                   found[KEY_LAST_SLOT], (uint64_t)found[KEY_CLUSTER],
                   id->shard, id->first_slot, id->last_slot, cluster);
        return -ESTALE;
    }
    return 0;
}

/* Open a file that must not change, nor anything come to be beside it: without
 * its log, which never has the identity that the table `meta` holds. */
static int open_immutable(const char *path, sqlite3 **ret_handle)
{
    sqlite3_str *uri = sqlite3_str_new(nullptr);
    char *text;
    int code;

    sqlite3_str_appendall(uri, "file:");
    for (const char *c = path; *c != '\0'; c++) {
        if (strchr("%?#", *c) != nullptr) {
            sqlite3_str_appendf(uri, "%%%02x", (unsigned)(unsigned char)*c);
        } else {
            sqlite3_str_appendchar(uri, 1, *c);
        }
    }
    sqlite3_str_appendall(uri, "?immutable=1");
    text = sqlite3_str_finish(uri);
    if (text == nullptr) {
        return -ENOMEM;
    }
    code = sqlite3_open_v2(
        text, ret_handle,
        SQLITE_OPEN_READONLY | SQLITE_OPEN_URI | SQLITE_OPEN_NOMUTEX, nullptr);
    sqlite3_free(text);
    return meta_sql_errno(code);
}

int meta_db_identify(const char *path,
                     uint64_t *ret_cluster,
                     struct meta_shard_id *ret_id,
                     struct errmsg *msg)
{
    struct meta_sql sql = { 0 };
    int64_t found[N_KEYS] = { 0 };
    int rc;

    if (access(path, F_OK) != 0) {
        return -errno;
    }
    rc = open_immutable(path, &sql.handle);
    if (rc == 0) {
        rc = read_keys(&sql, found);
    }
    if (rc == 0 && !is_known_format(found[KEY_FORMAT])) {
        rc = refuse_format(path, found[KEY_FORMAT], msg);
    }
    meta_sql_close(&sql);
    if (rc != 0 && msg->text[0] == '\0') {
        rc = refuse_unreadable(path, rc, msg);
    }
    *ret_cluster = (uint64_t)found[KEY_CLUSTER];
    *ret_id = (struct meta_shard_id){ (uint32_t)found[KEY_SHARD],
                                      (uint32_t)found[KEY_FIRST_SLOT],
                                      (uint32_t)found[KEY_LAST_SLOT] };
    return rc;
}
