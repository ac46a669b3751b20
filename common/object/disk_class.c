#include "common/object/disk_class.h"

#include <assert.h>

#include "common/config.h"

const char *disk_class_name(uint32_t disk_class)
{
    static const char *const names[DISK_CLASSES] = { "any", "hdd", "ssd",
                                                     "nvme" };

    assert(disk_class < DISK_CLASSES);
    return names[disk_class];
}

uint32_t disk_class_find(const char *name)
{
    for (uint32_t i = DISK_CLASS_HDD; i < DISK_CLASSES; i++) {
        if (config_is_word(name, disk_class_name(i))) {
            return i;
        }
    }
    return DISK_CLASS_ANY;
}
