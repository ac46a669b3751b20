/* `gabion volume`. A volume is a realm (proto/ino.h). */
#pragma once

#include "ctl/tree/tree_command.h"

extern const struct tree_group volume_group;
