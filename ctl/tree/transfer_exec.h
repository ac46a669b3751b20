/* Hands a command over to gabion-transfer, which has the client library. */
#pragma once

/* Execute it with the same arguments. It is searched beside this program, in a
 * build directory, and then in PATH. Returns only after a failure. */
void transfer_exec(char *const *argv);
