/* The request with which a remount learns the options of the running client.
 *
 * getxattr(2) of OPTIONS_REQUEST_XATTR on the root of the mount returns the
 * text of option_list_describe(). Mounts of 0.5.0 and earlier have no such
 * attribute. */
#pragma once

#define OPTIONS_REQUEST_XATTR "system.gabion.options"
