/* `gabion mirror`. gabion-transfer has all of its commands but `status`. */
#pragma once

#include "ctl/tree/tree_command.h"

/* A running service reports at least this often. */
#define MIRROR_REPORT_MS INT64_C(60000)

extern const struct tree_group mirror_group;
