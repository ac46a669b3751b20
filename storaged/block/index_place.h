/* Where a data directory has its block index: with the segments, or with the
 * metadata on another disk (storaged/convert/index_move.h). The paths are
 * relative to the data directory. */
#pragma once

#include "storaged/block/index_stamp.h"

#define INDEX_PLACE_NAME  "index.db"
#define INDEX_PLACE_LOCAL "blocks/" INDEX_PLACE_NAME
#define INDEX_PLACE_APART "meta/" INDEX_PLACE_NAME
#define INDEX_PLACE_STAMP "blocks/" INDEX_STAMP_NAME

/* Whether the data directory `data` has a stamp and no local index. A local
 * index takes precedence, because earlier releases know no other. */
bool index_place_is_apart(const char *data);

/* INDEX_PLACE_LOCAL or INDEX_PLACE_APART. The file need not exist. */
const char *index_place_find(const char *data);
