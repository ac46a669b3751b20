/* `gabion mirror`. gabion-transfer has all of its commands but `status`. */
#pragma once

#include "cli/tree_command.h"

/* A running service reports at least this often. */
#define MIRROR_REPORT_MS INT64_C(60000)
