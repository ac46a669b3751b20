/* Listing a directory of this machine. */
#pragma once

#include <dirent.h>

struct local_dir {
    DIR *stream; /* owned; NULL: it could not be opened */
    int fd;      /* that of the stream */
    int rc; /* the error of open(2) or readdir(3) that has ended the list */
    const char *name;   /* borrowed from the stream: the current entry */
    unsigned char type; /* its d_type */
};

/* Declare `dir`, which lists the directory that `at` and `path` name as in
 * openat(2), until the end of the block. If `path` is NULL, it reads a
 * duplicate of `at`, which needs no permission and causes no event. */
#define LOCAL_DIR(dir, at, path)                                     \
    struct local_dir dir __attribute__((cleanup(local_dir_close))) = \
        local_dir_open(at, path)

struct local_dir local_dir_open(int at, const char *path);
void local_dir_close(struct local_dir *dir);

/* Go to the next entry but "." and "..". Returns whether there is one. */
bool local_dir_next(struct local_dir *dir);
