/* The holds that mirrors leave behind. A source cannot tell a lost mirror from
 * one that will return, so it keeps the hold, and commands name it. */
#pragma once

#include "common/err.h"
#include "proto/snapshot.pb-c.h"

bool mirror_hold_is_of_mirror(const char *hold);

/* Whether `hold`, of the snapshot at `index`, is that of a mirror which has
 * ignored the directory's newer snapshots for a day. */
bool mirror_hold_is_left_behind(const Gabion__ListSnapshotsReply *list,
                                size_t index,
                                const char *hold);

/* A warning with its remedy. `owner` is a phrase such as "another mirror". */
struct errmsg mirror_hold_describe(const char *path,
                                   const char *snapshot,
                                   const char *hold,
                                   const char *owner);
