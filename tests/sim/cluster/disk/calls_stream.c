/* The C library's streams of files and of directories. */
#include <assert.h>
#include <errno.h>
#include <glob.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/disk/descriptor.h"
#include "tests/sim/cluster/run/report.h"

struct stream {
    FILE *file;                    /* borrowed */
    const struct process *process; /* borrowed */
    int fd;
    LIST_ENTRY(stream) link;
};

/* A DIR. It has the names that existed when it was opened, in random order. */
struct listing {
    int fd;
    size_t n_left;
    struct dirent64 entries[];
};

typedef int filter_fn(const struct dirent64 *entry);
typedef int compare_fn(const struct dirent64 **a, const struct dirent64 **b);

REPLACE(fopen64);
REPLACE(fdopen);
REPLACE(fileno);
REPLACE(dprintf);
REPLACE(opendir);
REPLACE(fdopendir);
REPLACE(readdir64);
REPLACE(dirfd);
REPLACE(closedir);
REPLACE(scandir64);
REPLACE(scandirat64);
REPLACE(glob64);
REPLACE(globfree64);

/* -------------------------------------------------------------------- files */

static ssize_t read_stream(void *context, char *ret_bytes, size_t size)
{
    const struct stream *stream = context;

    return sim_read(stream->fd, ret_bytes, size);
}

/* The simulation's exit(3) also flushes the streams of ended processes. */
static ssize_t write_stream(void *context, const char *bytes, size_t size)
{
    const struct stream *stream = context;
    size_t done = 0;

    while (done < size && stream->process == process_self()) {
        ssize_t n = sim_write(stream->fd, bytes + done, size - done);

        if (n < 0) {
            break;
        }
        done += n;
    }
    return (ssize_t)done;
}

static int close_stream(void *context)
{
    struct stream *stream = context;
    int rc = sim_close(stream->fd);

    LIST_REMOVE(stream, link);
    free(stream);
    return rc;
}

FILE *sim_fdopen(int fd, const char *mode)
{
    const cookie_io_functions_t calls = { .read = read_stream,
                                          .write = write_stream,
                                          .close = close_stream };
    struct stream *stream = sim_alloc(sizeof *stream);

    stream->file = fopencookie(stream, mode, calls);
    stream->process = process_self();
    stream->fd = fd;
    LIST_INSERT_HEAD(&descriptors()->streams, stream, link);
    return stream->file;
}

FILE *sim_fopen64(const char *path, const char *mode)
{
    int flags = *mode == 'r' ? O_RDONLY : O_WRONLY | O_CREAT | O_TRUNC;
    int fd =
        sim_openat64(AT_FDCWD, path,
                     flags | (strchr(mode, 'x') != nullptr ? O_EXCL : 0), 0666);

    assert(strpbrk(mode, "a+") == nullptr);
    return fd >= 0 ? sim_fdopen(fd, mode) : nullptr;
}

__attribute__((format(printf, 2, 3))) int sim_dprintf(int fd,
                                                      const char *format,
                                                      ...)
{
    char text[256];
    va_list args;
    int n;

    va_start(args, format);
    n = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    assert((size_t)n < sizeof text);
    return (int)sim_write(fd, text, n);
}

int sim_fileno(FILE *file)
{
    const struct stream *stream;

    if (file == stdout || file == stderr) {
        return file == stdout ? STDOUT_FILENO : STDERR_FILENO;
    }
    LIST_FOREACH (stream, &descriptors()->streams, link) {
        if (stream->file == file) {
            return stream->fd;
        }
    }
    return file == stdin ? STDIN_FILENO : call_result("fileno", "", -EBADF);
}

/* -------------------------------------------------------------- directories */

static void add_entry(struct listing *listing,
                      const char *name,
                      const struct vnode *vnode)
{
    struct dirent64 *entry = &listing->entries[rng_below(
        &vnode->volume->disk->rng, listing->n_left + 1)];

    listing->entries[listing->n_left++] = *entry;
    entry->d_ino = vnode->ino;
    entry->d_type = IFTODT(vnode->mode);
    memcpy(entry->d_name, name, strlen(name) + 1);
}

DIR *sim_fdopendir(int fd)
{
    const struct vnode *dir = descriptor_get(fd)->vnode;
    struct listing *listing;
    size_t n = 2;

    assert(S_ISDIR(dir->mode));
    for (const struct entry *e = dir->entries; e != nullptr; e = e->next) {
        n++;
    }
    listing = sim_alloc(sizeof *listing + n * sizeof *listing->entries);
    listing->fd = fd;
    add_entry(listing, ".", dir);
    add_entry(listing, "..", dir->parent);
    for (const struct entry *e = dir->entries; e != nullptr; e = e->next) {
        add_entry(listing, e->name, e->vnode);
    }
    return (DIR *)listing;
}

static DIR *open_listing(int dir, const char *path)
{
    int fd = sim_openat64(dir, path, O_RDONLY | O_DIRECTORY);

    return fd >= 0 ? sim_fdopendir(fd) : nullptr;
}

DIR *sim_opendir(const char *path)
{
    return open_listing(AT_FDCWD, path);
}

struct dirent64 *sim_readdir64(DIR *dir)
{
    struct listing *listing = (struct listing *)dir;

    return listing->n_left > 0 ? &listing->entries[--listing->n_left] : nullptr;
}

int sim_dirfd(DIR *dir)
{
    return ((struct listing *)dir)->fd;
}

int sim_closedir(DIR *dir)
{
    int rc = sim_close(sim_dirfd(dir));

    free(dir);
    return rc;
}

static int compare_entries(const void *a, const void *b, void *context)
{
    const struct dirent64 *first = *(struct dirent64 *const *)a;
    const struct dirent64 *second = *(struct dirent64 *const *)b;
    compare_fn **compare = context;

    return (*compare)(&first, &second);
}

int sim_scandirat64(int dir,
                    const char *path,
                    struct dirent64 ***ret_entries,
                    filter_fn *filter,
                    compare_fn *compare)
{
    struct listing *listing = (struct listing *)open_listing(dir, path);
    int n = 0;

    if (listing == nullptr) {
        return -1;
    }
    *ret_entries = sim_alloc(listing->n_left * sizeof(void *));
    for (size_t i = 0; i < listing->n_left; i++) {
        const struct dirent64 *entry = &listing->entries[i];

        if (filter == nullptr || filter(entry) != 0) {
            (*ret_entries)[n++] =
                memcpy(sim_alloc(sizeof *entry), entry, sizeof *entry);
        }
    }
    if (compare != nullptr) {
        qsort_r(*ret_entries, n, sizeof(void *), compare_entries, &compare);
    }
    (void)sim_closedir((DIR *)listing);
    return n;
}

int sim_scandir64(const char *path,
                  struct dirent64 ***ret_entries,
                  filter_fn *filter,
                  compare_fn *compare)
{
    return sim_scandirat64(AT_FDCWD, path, ret_entries, filter, compare);
}

static void *glob_open(const char *path)
{
    return sim_opendir(path);
}

static struct dirent64 *glob_read(void *dir)
{
    return sim_readdir64(dir);
}

static void glob_close(void *dir)
{
    (void)sim_closedir(dir);
}

int sim_glob64(const char *pattern,
               int flags,
               int (*on_error)(const char *path, int error),
               glob64_t *paths)
{
    paths->gl_opendir = glob_open;
    paths->gl_readdir = glob_read;
    paths->gl_closedir = glob_close;
    paths->gl_stat = sim_stat64;
    paths->gl_lstat = sim_lstat64;
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): there is one real thread */
    return glob64(pattern, flags | GLOB_ALTDIRFUNC, on_error, paths);
}

void sim_globfree64(glob64_t *paths)
{
    globfree64(paths);
}
