/* Hands over to another of Gabion's programs. */
#pragma once

/* Execute the program `name`. It is searched beside this one, in `folder` of a
 * build directory, and then in PATH. Returns only after a failure. */
void program_exec(const char *folder, const char *name, char *const *argv);
