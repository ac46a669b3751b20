/* gabion send and gabion receive, which gabion-transfer runs. */
#pragma once

#include "ctl/tree/tree_command.h"

extern const struct tree_group send_group;
extern const struct tree_group receive_group;
