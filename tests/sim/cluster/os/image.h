/* The *image* is the product with SQLite, as a shared object. Each process has
 * its own copy, and thus its own global variables. */
#pragma once

#include <stddef.h>

struct image {
    void *handle;       /* owned: of dlopen(3); NULL: not in use */
    char *path;         /* owned: of the copy */
    int fd;             /* owned: of the copy */
    bool is_sparse;     /* the copy gives up its code once it is loaded */
    struct image *next; /* owned */
};

/* `path` is NULL for the image beside this program. `is_debugged`: the copies
 * keep what a debugger needs, which takes longer. */
void image_init(const char *path, bool is_debugged);

struct image *image_load(void);
void image_unload(struct image *image);

/* The path of the image for that of a copy. Others are returned as they are. */
const char *image_original(const char *path);

/* In a build for coverage, a copy saves its counts when it is unloaded. */
void image_unload_all(void);

/* The global variables of a loaded copy. */
const char *image_variables(const struct image *image, size_t *ret_size);
