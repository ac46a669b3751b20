#include "storaged/meta/db/result_table.h"

#include <errno.h>
#include <stdlib.h>

struct pending_result {
    TAILQ_ENTRY(pending_result) order;
    struct hash_link link;
    struct result_key key;
    uint64_t acked;
    size_t size;
    uint8_t packed[];
};

/* Consecutive sequences use consecutive buckets. */
static uint64_t hash_key(struct result_key key)
{
    return hash_u64(key.session) + key.sequence;
}

static const struct pending_result *find_pending(
    const struct result_table *table,
    struct result_key key)
{
    for (struct hash_link *link = hash_table_find(&table->index, hash_key(key));
         link != nullptr; link = hash_table_find_next(link)) {
        const struct pending_result *row =
            HASH_ENTRY(link, struct pending_result, link);

        if (row->key.session == key.session) {
            return row;
        }
    }
    return nullptr;
}

void result_table_init(struct result_table *table, struct meta_sql *sql)
{
    *table = (struct result_table){ .sql = sql };
    TAILQ_INIT(&table->pending);
}

void result_table_discard(struct result_table *table)
{
    struct pending_result *next;

    for (struct pending_result *row = TAILQ_FIRST(&table->pending);
         row != nullptr; row = next) {
        next = TAILQ_NEXT(row, order);
        free(row);
    }
    hash_table_close(&table->index);
    result_table_init(table, table->sql);
}

static int get_stored(struct result_table *table,
                      struct result_key key,
                      Gabion__OpResult **ret_result)
{
    sqlite3_stmt *row = nullptr;
    int rc = meta_sql_query(
        table->sql,
        "SELECT result FROM result WHERE session = ?1 AND sequence = ?2",
        SQL_VALUES(key.session, key.sequence), &row);

    if (rc == 0) {
        rc = meta_sql_row(row);
    }
    if (rc != 0) {
        return rc;
    }
    *ret_result =
        gabion__op_result__unpack(nullptr, (size_t)sqlite3_column_bytes(row, 0),
                                  sqlite3_column_blob(row, 0));
    (void)sqlite3_reset(row);
    return *ret_result != nullptr ? 0 : -EBADMSG;
}

int result_table_get(struct result_table *table,
                     struct result_key key,
                     Gabion__OpResult **ret_result)
{
    const struct pending_result *row = find_pending(table, key);

    if (row == nullptr) {
        return get_stored(table, key, ret_result);
    }
    *ret_result = gabion__op_result__unpack(nullptr, row->size, row->packed);
    return *ret_result != nullptr ? 0 : -ENOMEM;
}

int result_table_add(struct result_table *table,
                     struct result_key key,
                     uint64_t acked,
                     const Gabion__OpResult *result)
{
    size_t size = gabion__op_result__get_packed_size(result);
    struct pending_result *row = malloc(sizeof *row + size);

    if (row == nullptr) {
        return -ENOMEM;
    }
    *row = (struct pending_result){ .key = key, .acked = acked, .size = size };
    (void)gabion__op_result__pack(result, row->packed);
    TAILQ_INSERT_TAIL(&table->pending, row, order);
    hash_table_insert(&table->index, &row->link, hash_key(key));
    table->pending_size += sizeof *row + size;
    return table->pending_size > RESULT_PENDING_MAX ? result_table_flush(table)
                                                    : 0;
}

int result_table_trim(struct result_table *table, struct result_key last)
{
    struct pending_result *next;

    for (struct pending_result *row = TAILQ_FIRST(&table->pending);
         row != nullptr; row = next) {
        next = TAILQ_NEXT(row, order);
        if (row->key.session == last.session &&
            (int64_t)row->key.sequence <= (int64_t)last.sequence) {
            TAILQ_REMOVE(&table->pending, row, order);
            hash_table_remove(&table->index, &row->link);
            table->pending_size -= sizeof *row + row->size;
            free(row);
        }
    }
    return meta_sql_change(
        table->sql, "DELETE FROM result WHERE session = ?1 AND sequence <= ?2",
        SQL_VALUES(last.session, last.sequence));
}

int result_table_flush(struct result_table *table)
{
    sqlite3_stmt *insert = nullptr;
    int rc = meta_sql_query(table->sql,
                            "INSERT INTO result(session, sequence, acked,"
                            " result) VALUES (?1, ?2, ?3, ?4)",
                            nullptr, 0, &insert);

    for (const struct pending_result *row = TAILQ_FIRST(&table->pending);
         rc == 0 && row != nullptr; row = TAILQ_NEXT(row, order)) {
        meta_sql_bind(insert, SQL_VALUES(row->key.session, row->key.sequence,
                                         row->acked));
        meta_sql_bind_bytes(insert, 4, row->packed, row->size);
        rc = meta_sql_run(insert);
    }
    result_table_discard(table);
    return rc;
}
