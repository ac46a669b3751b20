/* Reads the cluster map from shard 0. */
#include <errno.h>

#include "cluster/map/cluster_map.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_internal.h"

int meta_read_map(struct meta_reader *reader, struct cluster_map **ret_map)
{
    sqlite3_stmt *row = meta_reader_statement(reader, READ_MAP, nullptr, 0);
    Gabion__ClusterMap *message;
    int rc = meta_sql_row(row);

    if (rc != 0) {
        return rc;
    }
    message = gabion__cluster_map__unpack(nullptr,
                                          (size_t)sqlite3_column_bytes(row, 0),
                                          sqlite3_column_blob(row, 0));
    (void)sqlite3_reset(row);
    if (message == nullptr) {
        return -EBADMSG;
    }
    rc = cluster_map_decode(message, ret_map, nullptr);
    gabion__cluster_map__free_unpacked(message, nullptr);
    return rc == -EINVAL ? -EBADMSG : rc;
}
