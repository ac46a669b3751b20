/* The names under which common programs write a file that they will rename or
 * remove. Under such a name, a mount's file is not yet an object to protect. */
#pragma once

/* `path` is relative, and may be a single name. */
bool scratch_name_matches(const char *path);
