/* docs/design/integrity.md describes the checksums of pages. */
#include "tests/sim/cluster/audit/database.h"

#include <assert.h>
#include <stdlib.h>

#include "tests/sim/cluster/audit/wal.h"
#include "tests/sim/cluster/disk/disk.h"
#include "tests/sim/cluster/run/report.h"

struct content {
    uint8_t *bytes; /* owned; NULL: there is no such file */
    size_t size;
};

/* The end of the log's last commit, or 0. */
static size_t find_end(const struct content *log)
{
    uint32_t sums[2] = { 0, 0 };
    size_t end = 0;

    if (log->size >= LOG_HEADER) {
        wal_add_to_sums(sums, log->bytes, LOG_HEADER - sizeof sums);
    }
    for (size_t at = LOG_HEADER; at + FRAME <= log->size; at += FRAME) {
        const uint8_t *frame = log->bytes + at;

        if (!wal_add_frame(sums, frame)) {
            break;
        }
        end = big32(frame + 4) != 0 ? at + FRAME : end;
    }
    return end;
}

/* A free page may never have been written. SQLite rejects zeros in any other.
 */
static bool is_intact(uint8_t *page, size_t number)
{
    static const uint8_t zeros[PAGE];

    return (crc32c(page, PAGE - 4) ^ number) == little32(page + PAGE - 4) ||
           memcmp(page, zeros, PAGE) == 0;
}

/* The bytes are from sqlite3_malloc64(), or NULL if a page is damaged. Those in
 * the log have no checksum of their own. */
static struct content checkpoint(const struct content *file,
                                 const struct content *log)
{
    size_t end = find_end(log);
    size_t n =
        end > 0 ? big32(log->bytes + end - FRAME + 4) : file->size / PAGE;
    const uint8_t **logged = sim_alloc(n * sizeof *logged);
    uint8_t *pages = sqlite3_malloc64(n * PAGE);

    assert(pages != nullptr);
    for (size_t at = LOG_HEADER; at < end; at += FRAME) {
        if (big32(log->bytes + at) <= n) {
            logged[big32(log->bytes + at) - 1] = log->bytes + at + FRAME_HEADER;
        }
    }
    for (size_t i = 0; pages != nullptr && i < n; i++) {
        if (logged[i] != nullptr) {
            memcpy(pages + i * PAGE, logged[i], PAGE);
        } else if (i >= file->size / PAGE) {
            memset(pages + i * PAGE, 0, PAGE);
        } else if (is_intact(file->bytes + i * PAGE, i + 1)) {
            memcpy(pages + i * PAGE, file->bytes + i * PAGE, PAGE);
        } else {
            sqlite3_free(pages);
            pages = nullptr;
        }
    }
    free(logged);
    return (struct content){ pages, n * PAGE };
}

static sqlite3 *open_pages(struct content pages)
{
    sqlite3 *database = nullptr;

    if (pages.bytes == nullptr) {
        return nullptr;
    }
    pages.bytes[18] = pages.bytes[19] = 1; /* it has no log any more */
    if (sqlite3_open(":memory:", &database) != SQLITE_OK ||
        sqlite3_deserialize(database, "main", pages.bytes, (int64_t)pages.size,
                            (int64_t)pages.size,
                            SQLITE_DESERIALIZE_FREEONCLOSE) != SQLITE_OK) {
        sim_fail("audit failed", "%s", sqlite3_errmsg(database));
    }
    return database;
}

/* Frees `path`. */
static sqlite3 *open_copy(const struct sim_node *node, char *path)
{
    char *log_path = sim_format("%s-wal", path);
    struct content file = { nullptr, 0 };
    struct content log = { nullptr, 0 };
    sqlite3 *database = nullptr;

    file.bytes = (uint8_t *)files_read(node->machine, path, &file.size);
    log.bytes = (uint8_t *)files_read(node->machine, log_path, &log.size);
    if (file.size >= PAGE) {
        database = open_pages(checkpoint(&file, &log));
    }
    free(file.bytes);
    free(log.bytes);
    free(log_path);
    free(path);
    return database;
}

static char *shard_path(const struct sim_node *node, unsigned shard)
{
    return sim_format("%s/meta/shard-%u.db", node->data, shard);
}

sqlite3 *database_of_shard(const struct sim_node *node, unsigned shard)
{
    return open_copy(node, shard_path(node, shard));
}

sqlite3 *database_of_blocks(const struct sim_node *node)
{
    sqlite3 *database =
        open_copy(node, sim_format("%s/blocks/index.db", node->data));

    return database != nullptr
               ? database
               : open_copy(node, sim_format("%s/meta/index.db", node->data));
}

static void note_file(void *context, const struct file_info *info)
{
    *(bool *)context = info->size > 0;
}

bool database_exists(const struct sim_node *node, unsigned shard)
{
    char *path = shard_path(node, shard);
    bool exists = false;

    files_list(node->machine, path, note_file, &exists);
    free(path);
    return exists;
}

int64_t database_number(sqlite3 *database, const char *query)
{
    sqlite3_stmt *rows = nullptr;
    int64_t number = -1;

    if (sqlite3_prepare_v2(database, query, -1, &rows, nullptr) == SQLITE_OK &&
        sqlite3_step(rows) == SQLITE_ROW) {
        number = sqlite3_column_int64(rows, 0);
    }
    (void)sqlite3_finalize(rows);
    return number;
}

static bool is_same_row(sqlite3_stmt *first, sqlite3_stmt *second)
{
    bool is_same = true;

    for (int i = 0; is_same && i < sqlite3_column_count(first); i++) {
        int size = sqlite3_column_bytes(first, i);

        is_same = size == sqlite3_column_bytes(second, i) &&
                  (size == 0 ||
                   memcmp(sqlite3_column_blob(first, i),
                          sqlite3_column_blob(second, i), (size_t)size) == 0);
    }
    return is_same;
}

static bool is_same_table(sqlite3 *first, sqlite3 *second, const char *table)
{
    char *query = sim_format("SELECT * FROM \"%s\" NOT INDEXED", table);
    sqlite3_stmt *rows[2] = { nullptr, nullptr };
    bool is_same = true;
    int code = SQLITE_ROW;

    (void)sqlite3_prepare_v2(first, query, -1, &rows[0], nullptr);
    (void)sqlite3_prepare_v2(second, query, -1, &rows[1], nullptr);
    while (is_same && code == SQLITE_ROW) {
        code = sqlite3_step(rows[0]);
        is_same = code == sqlite3_step(rows[1]) &&
                  (code == SQLITE_ROW ? is_same_row(rows[0], rows[1])
                                      : code == SQLITE_DONE);
    }
    (void)sqlite3_finalize(rows[0]);
    (void)sqlite3_finalize(rows[1]);
    free(query);
    return is_same;
}

char *database_compare(sqlite3 *first, sqlite3 *second)
{
    sqlite3_stmt *tables = nullptr;
    char *different = nullptr;

    if (sqlite3_prepare_v2(
            first, "SELECT name FROM sqlite_schema WHERE type = 'table'", -1,
            &tables, nullptr) != SQLITE_OK) {
        return sim_format("sqlite_schema");
    }
    while (different == nullptr && sqlite3_step(tables) == SQLITE_ROW) {
        const char *table = (const char *)sqlite3_column_text(tables, 0);

        if (!is_same_table(first, second, table)) {
            different = sim_format("%s", table);
        }
    }
    (void)sqlite3_finalize(tables);
    return different;
}
