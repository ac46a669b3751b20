/* Start-up repair of the small files of a data directory.
 *
 * A file that the other nodes can supply again (formation, map) is deleted when
 * it is damaged. The superblock is rebuilt from those files. It keeps its
 * incarnation only where they prove it; otherwise it gets a new one, for which
 * the cluster issues new replica ids. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/state/superblock.h"

/* As superblock_open(), and repair the small files. A missing or damaged
 * superblock remains an error if no other file shows that the directory belongs
 * to the cluster, unless the node has never joined with this directory. */
MUST_CHECK int data_repair_open(const char *dir,
                                uint64_t cluster,
                                uint32_t node,
                                struct superblock **ret_superblock,
                                struct errmsg *msg);
