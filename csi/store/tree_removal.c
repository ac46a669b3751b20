/* The walk keeps only its current directory open, and returns through "..". It
 * checks the inode that it arrives at, so a rename cannot lead it out of the
 * tree. */
#include "csi/store/tree_removal.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/local_dir.h"

/* A directory to remove. Its subdirectories are above it on the stack. */
struct step {
    struct step *below; /* owned */
    bool is_entered;
    ino_t parent; /* set when it is entered */
    char name[];
};

struct walk {
    struct step *top; /* owned */
    int fd;           /* owned: the current directory */
    ino_t ino;        /* of `fd` */
};

static int push(struct walk *walk, const char *name)
{
    size_t size = strlen(name) + 1;
    struct step *step = calloc(1, sizeof *step + size);

    if (step == nullptr) {
        return -ENOMEM;
    }
    memcpy(step->name, name, size);
    step->below = walk->top;
    walk->top = step;
    return 0;
}

static void pop(struct walk *walk)
{
    struct step *step = walk->top;

    walk->top = step->below;
    free(step);
}

static int go_to(struct walk *walk, int from, const char *name)
{
    int fd =
        openat(from, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    struct stat st;

    if (fd < 0) {
        return -errno;
    }
    if (walk->fd >= 0) {
        (void)close(walk->fd);
    }
    walk->fd = fd;
    if (fstat(fd, &st) != 0) {
        return -errno;
    }
    walk->ino = st.st_ino;
    return 0;
}

static int remove_or_push(struct walk *walk, const char *name)
{
    if (unlinkat(walk->fd, name, 0) == 0 || errno == ENOENT) {
        return 0;
    }
    return errno == EISDIR ? push(walk, name) : -errno;
}

/* Remove the files of the current directory, and push its subdirectories. */
static int clear(struct walk *walk)
{
    LOCAL_DIR(dir, walk->fd, nullptr);
    int rc = 0;

    while (rc == 0 && local_dir_next(&dir)) {
        rc = remove_or_push(walk, dir.name);
    }
    return rc != 0 ? rc : dir.rc;
}

static int enter(struct walk *walk)
{
    int rc;

    walk->top->is_entered = true;
    walk->top->parent = walk->ino;
    rc = go_to(walk, walk->fd, walk->top->name);
    if (rc == -ENOENT) {
        pop(walk);
        return 0;
    }
    return rc != 0 ? rc : clear(walk);
}

static int leave(struct walk *walk)
{
    int rc = go_to(walk, walk->fd, "..");

    if (rc == 0 && walk->ino != walk->top->parent) {
        rc = -ESTALE;
    }
    if (rc == 0 && unlinkat(walk->fd, walk->top->name, AT_REMOVEDIR) != 0) {
        rc = -errno;
    }
    pop(walk);
    return rc;
}

int tree_removal_run(int parent, const char *name)
{
    struct walk walk = { .fd = -1 };
    int rc = go_to(&walk, parent, ".");

    if (rc == 0) {
        rc = push(&walk, name);
    }
    while (rc == 0 && walk.top != nullptr) {
        rc = walk.top->is_entered ? leave(&walk) : enter(&walk);
    }
    while (walk.top != nullptr) {
        pop(&walk);
    }
    if (walk.fd >= 0) {
        (void)close(walk.fd);
    }
    return rc;
}
