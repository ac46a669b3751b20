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

/* A sorted list, which later changes of the directory leave as it is. */
struct local_names {
    struct dirent **entries; /* owned */
    size_t n;
    int rc; /* the error of scandir(3); the list is then empty */
};

typedef int local_names_order(const struct dirent **, const struct dirent **);

/* Declare `names`, which lasts until the end of the block. It has the entries
 * of `path` but "." and ".." that match `pattern` as with FNM_EXTMATCH. `order`
 * is alphasort or versionsort. */
#define LOCAL_NAMES(names, path, pattern, order)                           \
    struct local_names names __attribute__((cleanup(local_names_close))) = \
        local_names_read(path, pattern, order)

struct local_names local_names_read(const char *path,
                                    const char *pattern,
                                    local_names_order *order);
void local_names_close(struct local_names *names);
