/* The text of `gabion COMMAND --help`. */
#pragma once

#include "ctl/arguments.h"

/* The help page of a command; COMMAND_HELP gives the overview. Static. */
const char *help_text(enum command help_topic);
