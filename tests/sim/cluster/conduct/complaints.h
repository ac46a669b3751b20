/* What the processes report about themselves and each other. Some errors have
 * no cause in any run, and most have none in a calm one. */
#pragma once

#include <stddef.h>

struct message;

/* A process has written this line to standard error. */
void complaints_check_log(const char *line);

/* A server has sent this. */
void complaints_check_reply(const struct message *reply);
