/* For the functions of bulk_change.h. Not for front ends. */
#pragma once

#include "client/bulk/op_queue.h"

/* Add a copy of an op for the shard of `ino`. Earlier ops may be submitted. */
MUST_CHECK int op_queue_add(struct op_queue *queue,
                            uint64_t ino,
                            const Gabion__Op *op);
