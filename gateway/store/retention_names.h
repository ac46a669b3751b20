/* The names of retention modes and legal holds in S3. Pure. */
#pragma once

#include "client/api/fs_whole.h"

/* Both return 0 for NULL or an unknown name. */
enum fs_retention_mode retention_parse_mode(const char *name);
enum fs_legal_hold retention_parse_hold(const char *name);

/* Both return NULL for 0. */
const char *retention_mode_name(enum fs_retention_mode mode);
const char *retention_hold_name(enum fs_legal_hold hold);
