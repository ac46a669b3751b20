/* The request that `gabion-fusefs --upgrade` sends to a mount.
 *
 * getxattr(2) of UPGRADE_REQUEST_XATTR on the root of the mount, by root or the
 * owner of the mount, makes it start its program again. The request cannot name
 * a program, because it may come from a container. The value is a line for the
 * user, which begins with UPGRADE_REPLY_SUCCESS if the new process serves. */
#pragma once

#define UPGRADE_REQUEST_XATTR "system.gabion.upgrade"
#define UPGRADE_REPLY_SUCCESS "upgraded"
