/* Classes of disks. Maps, policies and object ids store these numbers. A higher
 * number is a faster class. */
#pragma once

#include <stdint.h>

#include "common/object_id.h"

constexpr unsigned DISK_CLASS_ANY = 0; /* of a node: not known yet */
constexpr unsigned DISK_CLASS_HDD = 1;
constexpr unsigned DISK_CLASS_SSD = 2;

/* Never detected: an administrator assigns it. */
constexpr unsigned DISK_CLASS_NVME = 3;

constexpr unsigned DISK_CLASSES = OBJECT_CLASSES;

/* "any", "hdd", "ssd" or "nvme". */
const char *disk_class_name(uint32_t disk_class);

/* The class with this name in any case, or else DISK_CLASS_ANY. */
uint32_t disk_class_find(const char *name);
