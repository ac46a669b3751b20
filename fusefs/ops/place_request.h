/* The request with which a mount command learns where the directory of another
 * mount is now, whatever has been renamed since.
 *
 * getxattr(2) of this prefix and the decimal inode number of a directory
 * returns lines like those of client/api/options_request.h:
 *
 *     directory=  the inode number of the directory on which the call is made
 *     depth=      how many levels the named one is below that; -1: it is not
 *
 * Unless the depth is -1, the client has needed the cluster for its reply. */
#pragma once

#define PLACE_REQUEST_XATTR "system.gabion.place."
