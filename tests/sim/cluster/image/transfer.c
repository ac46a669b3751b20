/* `gabion` executes gabion-transfer, which is in the same image. */
#include <assert.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include "ctl/util/program.h"
#include "tests/sim/cluster/os/replace.h"
#include "tests/sim/cluster/server/family.h"

int transfer_main(int argc, char **argv);

REPLACE(program_exec);

void sim_program_exec(const char *folder, const char *, char *const *argv)
{
    int argc = 0;

    if (strcmp(folder, "storaged") == 0) {
        family_exec(argv);
    }
    assert(strcmp(folder, "transfer") == 0);
    while (argv[argc] != nullptr) {
        argc++;
    }
    _exit(transfer_main(argc, (char **)(uintptr_t)argv));
}
