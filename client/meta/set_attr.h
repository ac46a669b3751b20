/* The bits of metadata.proto's SetAttr.valid. */
#pragma once

#define SET_ATTR_MODE   1u
#define SET_ATTR_UID    2u
#define SET_ATTR_GID    4u
#define SET_ATTR_SIZE   8u
#define SET_ATTR_ATIME  16u
#define SET_ATTR_MTIME  32u
#define SET_ATTR_POLICY 64u
