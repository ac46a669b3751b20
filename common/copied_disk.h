/* What `gabion disk replace` tells a node whose data directory it has copied.
 */
#pragma once

/* A file in that directory. The node forgets the errors of its former disk,
 * scrubs the copy, and removes the file. */
#define COPIED_DISK_MARKER "copied"
