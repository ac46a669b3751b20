/* Entry points of `gabion backup` and `gabion restore`. Each returns the exit
 * status. */
#pragma once

/* `argv` is "--backup DIR IDENTITY [--keep=TIME] NODE...", as `gabion backup`
 * passes it. An empty IDENTITY means none. */
int backup_main(int argc, char *const *argv);

/* `argv` is "--restore" and the arguments of `gabion restore`. */
int restore_main(int argc, char *const *argv);
