/* `gabion du`. */
#pragma once

#include "ctl/tree/tree_command.h"

extern const struct tree_group du_group;
