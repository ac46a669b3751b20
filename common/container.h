/* Convert a pointer to a member into a pointer to the enclosing struct. */
#pragma once

#include <stddef.h>

#define CONTAINER_OF(pointer, type, member) \
    ((type *)(void *)((char *)(pointer)-offsetof(type, member)))
