/* The files of the page, which are compiled into the program. */
#pragma once

#include <stddef.h>

struct asset {
    const char *name; /* "dashboard.js" */
    const unsigned char *data;
    size_t size;
};

/* Ends with an element whose name is NULL. */
extern const struct asset assets[];
