/* The initial attributes of a new inode. Shards and mounts share this rule. */
#pragma once

#include <stdint.h>

#include "proto/metadata.pb-c.h"

/* Compute the attributes of the inode that `body` creates at `now_ns` in a
 * directory with the attributes `parent` (number, mode, group, policy). The
 * rules are those of POSIX.1-2017 open() and mkdir(), with set-group-ID as on
 * Linux. The inode inherits the parent's policy. The umask is not applied,
 * because a default ACL of the parent may replace it. */
void initial_attr(const Gabion__Create *body,
                  const Gabion__Attr *parent,
                  int64_t now_ns,
                  Gabion__Attr *ret_attr);
