#include "cli/output/type_text.h"

#include <sys/stat.h>

const char *type_text(uint32_t mode)
{
    switch (mode & S_IFMT) {
    case S_IFREG:
        return "file";
    case S_IFDIR:
        return "directory";
    case S_IFLNK:
        return "symlink";
    default:
        return "special";
    }
}
