/* The functions that recognize conditions, and those with which they report.
 * Finders do no I/O of their own. */
#pragma once

#include "cluster/conditions/condition.h"

typedef void finder_fn(struct findings *findings);

finder_fn find_nodes, find_shards, find_balance, find_writes, find_blocks,
    find_quotas, find_space, find_keys, find_coding, find_durability,
    find_hosts, find_classes, find_disks, find_slow, find_links, find_confs,
    find_catalog, find_clocks, find_certificates;

/* Add a finding with the table's advice. findings_add_plain() uses its text. */
void findings_add(struct findings *findings,
                  enum condition_id id,
                  const char *format,
                  ...) PRINTF_LIKE(3, 4);
void findings_add_plain(struct findings *findings, enum condition_id id);

/* Replace the advice of the newest finding. */
void findings_advise(struct findings *findings, const char *format, ...)
    PRINTF_LIKE(2, 3);

/* Add a command to the newest finding. `purpose` is static. */
void findings_suggest(struct findings *findings,
                      const char *purpose,
                      const char *format,
                      ...) PRINTF_LIKE(3, 4);

static inline const char *finder_plural(uint64_t n)
{
    return n == 1 ? "" : "s";
}
