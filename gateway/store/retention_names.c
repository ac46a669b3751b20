#include "gateway/store/retention_names.h"

#include <string.h>

constexpr unsigned N_NAMES = 3;

static const char *const mode_names[N_NAMES] = {
    [FS_RETENTION_GOVERNANCE] = "GOVERNANCE",
    [FS_RETENTION_COMPLIANCE] = "COMPLIANCE",
};

static const char *const hold_names[N_NAMES] = {
    [FS_HOLD_OFF] = "OFF",
    [FS_HOLD_ON] = "ON",
};

static unsigned find_name(const char *const names[N_NAMES], const char *name)
{
    for (unsigned i = 1; name != nullptr && i < N_NAMES; i++) {
        if (strcmp(name, names[i]) == 0) {
            return i;
        }
    }
    return 0;
}

enum fs_retention_mode retention_parse_mode(const char *name)
{
    return find_name(mode_names, name);
}

enum fs_legal_hold retention_parse_hold(const char *name)
{
    return find_name(hold_names, name);
}

const char *retention_mode_name(enum fs_retention_mode mode)
{
    return mode < N_NAMES ? mode_names[mode] : nullptr;
}

const char *retention_hold_name(enum fs_legal_hold hold)
{
    return hold < N_NAMES ? hold_names[hold] : nullptr;
}
