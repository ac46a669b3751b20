/* Connects inode_pages.h to the kernel and the shards. */
#pragma once

#include "fusefs/ops/ops.h"

/* inode_pages_start() for a mount whose session exists. `context` is borrowed
 * until the client is freed. Errors: -ENOMEM; -EAGAIN no thread */
MUST_CHECK int ops_pages_start(struct ops_context *context);
