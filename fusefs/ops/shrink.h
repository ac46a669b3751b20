/* Lowers the kernel's size of a file that another mount has truncated, for a
 * thread that is about to read or seek.
 *
 * No notification lowers a size. The reply to a GETATTR does, and so does a
 * READ that ends early, unless an invalidation, a write or another reply has
 * crossed it. The kernel then keeps its size, so lseek(2) returns that, and a
 * read returns zeros. The thread's request is therefore held while a child
 * process calls stat on its descriptor, until the kernel has taken the size
 * (fusefs/ops/stat_child.h).
 *
 * No READ or WRITE from the new last page on may be held for this. The kernel's
 * truncation of its pages would wait for that request, and would then discard
 * what mappings have stored since.
 *
 * Thread-safe. */
#pragma once

#include "client/api/fs_cache.h"

/* Waits for about a second at most. */
fs_size_lowerer shrink_kernel_size;
