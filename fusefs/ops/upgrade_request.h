/* The request that `gabion-fusefs --upgrade` sends to a mount.
 *
 * getxattr(2) of UPGRADE_REQUEST_XATTR on any mount point, by root or the
 * owner of the mount, makes it start its program again. The request cannot name
 * a program, because it may come from a container. The value is a line for the
 * user, which begins with UPGRADE_REPLY_SUCCESS if the new process serves.
 *
 * The name may continue with a dot and the number of a descriptor of the
 * caller. That file has changes of options (fusefs/options/changes.h), which
 * only a caller in the client's own mount namespace may request. */
#pragma once

#define UPGRADE_REQUEST_XATTR "system.gabion.upgrade"
#define UPGRADE_REPLY_SUCCESS "upgraded"
#define UPGRADE_REPLY_BUSY    "another upgrade is in progress" /* a part of it */
