/* SQL for queries that read several snapshots at once. */
#pragma once

/* The rows of a table that a snapshot sees
 * (storaged/meta/snapshot/rows/history.h).
 */
#define SEEN_ROWS(snapshot, columns, table, condition)                       \
    "SELECT " columns " FROM " table " WHERE " condition                     \
    " AND born <= " snapshot " UNION ALL SELECT " columns " FROM old_" table \
    " WHERE " condition " AND born <= " snapshot " AND +died > " snapshot
