/* The superblock is text, so that a person who finds a disk can read it:
 *
 *   format = 2
 *   cluster = 0123456789abcdef
 *   node = 3
 *   incarnation = 456789abcdef0123
 *   started = 1700000000000000000    nanoseconds since the epoch
 *   checksum = 89abcdef        CRC32C of the lines before
 *
 * The first line keeps its form in all formats to come. */
#include "storaged/state/superblock.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/checksum.h"
#include "common/clock.h"
#include "common/fd_io.h"
#include "common/random.h"
#include "common/thread/lock_guard.h"
#include "storaged/state/bad_sector.h"
#include "storaged/state/data_dir.h"
#include "storaged/state/disk_probe.h"
#include "storaged/state/state_file.h"

#define NAME      "superblock"
#define TEMP_NAME "superblock.tmp"
#define LOCK_NAME "lock"
constexpr unsigned TEXT_MAX = 256;

/* The fields of a superblock. */
struct content {
    uint64_t format;
    uint64_t cluster;
    uint64_t node;
    uint64_t incarnation;
    uint64_t started_ns;
};

struct superblock {
    int dir;               /* the data directory */
    int lock;              /* the lock file: flock(2) held while open */
    pthread_mutex_t mutex; /* guards content.format, and writing the file */
    struct content content;
};

/* ------------------------------------------------------------------- files */

/* Read all of a file that fits `text` with a NUL. Errors: -EBADMSG it does
 * not fit, or has a bad sector; -EIO; -ENOENT and others of open(2). */
static int read_text(int dir, const char *name, char text[TEXT_MAX])
{
    int fd = openat(dir, name, O_RDONLY | O_CLOEXEC);
    ssize_t n;
    int rc = 0;

    if (fd < 0) {
        return -errno;
    }
    n = bad_sector_pread(fd, text, TEXT_MAX, 0);
    if (n < 0) {
        rc = (int)n;
    } else if (n == TEXT_MAX) {
        rc = -EBADMSG;
    } else {
        text[n] = '\0';
    }
    (void)close(fd);
    return rc;
}

/* ----------------------------------------------------------------- content */

/* Parse a line "NAME = NUMBER" and advance `*text` past it. */
static bool parse_line(const char **text,
                       const char *name,
                       int base,
                       uint64_t *ret_number)
{
    const char *c = *text;
    size_t length = strlen(name);
    char *end;

    if (strncmp(c, name, length) != 0 || strncmp(c + length, " = ", 3) != 0) {
        return false;
    }
    c += length + 3;
    if (*c == '-' || *c == '+' || *c == ' ') {
        return false;
    }
    errno = 0;
    *ret_number = strtoull(c, &end, base);
    if (end == c || errno != 0 || *end != '\n') {
        return false;
    }
    *text = end + 1;
    return true;
}

/* Errors: -EINVAL another format; -EBADMSG */
static int parse_strictly(const char *text, struct content *ret_content)
{
    const char *next = text;
    uint64_t checksum;
    size_t size;

    if (!parse_line(&next, "format", 10, &ret_content->format)) {
        return -EBADMSG;
    }
    if (ret_content->format < SUPERBLOCK_FORMAT_BASE ||
        ret_content->format > SUPERBLOCK_FORMAT_MAX) {
        return -EINVAL;
    }
    if (!parse_line(&next, "cluster", 16, &ret_content->cluster) ||
        !parse_line(&next, "node", 10, &ret_content->node) ||
        !parse_line(&next, "incarnation", 16, &ret_content->incarnation) ||
        !parse_line(&next, "started", 10, &ret_content->started_ns) ||
        ret_content->incarnation == 0 || ret_content->started_ns > INT64_MAX) {
        return -EBADMSG;
    }
    size = (size_t)(next - text);
    if (!parse_line(&next, "checksum", 16, &checksum) || *next != '\0' ||
        checksum != checksum_crc32c(text, size)) {
        return -EBADMSG;
    }
    return 0;
}

/* As parse_strictly(), but an unknown format that is one flipped bit away from
 * an intact superblock is damage. */
static int parse(const char *text, struct content *ret_content)
{
    const size_t digit = strlen("format = ");
    int rc = parse_strictly(text, ret_content);

    for (unsigned bit = 0; rc == -EINVAL && bit < 4; bit++) {
        struct content content;
        char flipped[TEXT_MAX];

        (void)snprintf(flipped, sizeof flipped, "%s", text);
        flipped[digit] = (char)(flipped[digit] ^ 1 << bit);
        if (parse_strictly(flipped, &content) == 0) {
            rc = -EBADMSG;
        }
    }
    return rc;
}

static void print(const struct content *content, char text[TEXT_MAX])
{
    int n = snprintf(text, TEXT_MAX,
                     "format = %" PRIu64 "\ncluster = %016" PRIx64
                     "\nnode = %" PRIu64 "\nincarnation = %016" PRIx64
                     "\nstarted = %" PRIu64 "\n",
                     content->format, content->cluster, content->node,
                     content->incarnation, content->started_ns);
    uint32_t checksum = checksum_crc32c(text, (size_t)n);

    assert(n > 0 && (size_t)n < TEXT_MAX - 32);
    (void)snprintf(text + n, TEXT_MAX - (size_t)n, "checksum = %08" PRIx32 "\n",
                   checksum);
}

/* ------------------------------------------------------------------- steps */

/* Filter for scandirat(3): entries that an uninitialized data directory must
 * not contain. */
static int is_foreign(const struct dirent *entry)
{
    static const char *const harmless[] = {
        ".", "..", LOCK_NAME, TEMP_NAME, DISK_PROBE_NAME, "lost+found"
    };

    for (size_t i = 0; i < sizeof harmless / sizeof *harmless; i++) {
        if (strcmp(entry->d_name, harmless[i]) == 0) {
            return 0;
        }
    }
    return 1;
}

/* Whether the directory has a superblock or may get one. */
static int check_directory(int dir, const char *path, struct errmsg *msg)
{
    struct dirent **foreign = nullptr;
    int n;

    if (faccessat(dir, NAME, F_OK, 0) == 0) {
        return 0;
    }
    n = scandirat(dir, ".", &foreign, is_foreign, nullptr);
    if (n < 0) {
        int rc = -errno;

        errmsg_set(msg, "%s: cannot be listed: %s", path, err_text(rc));
        return rc;
    }
    if (n > 0) {
        errmsg_set(msg,
                   "%s: not a Gabion data directory, and not empty (it "
                   "contains '%s'): use an empty directory",
                   path, foreign[0]->d_name);
    }
    for (int i = 0; i < n; i++) {
        free(foreign[i]);
    }
    free(foreign);
    return n > 0 ? -ENOTEMPTY : 0;
}

/* Name the process that holds the lock. */
static void describe_holder(int dir, const char *path, struct errmsg *msg)
{
    char pid[TEXT_MAX] = "";

    if (read_text(dir, LOCK_NAME, pid) != 0 || pid[0] == '\0') {
        (void)snprintf(pid, sizeof pid, "unknown");
    }
    pid[strcspn(pid, "\n")] = '\0';
    errmsg_set(msg,
               "%s: in use by gabion-storaged, pid %s: stop that node first",
               path, pid);
}

static int take_lock(struct superblock *superblock,
                     const char *path,
                     struct errmsg *msg)
{
    char pid[TEXT_MAX] = "";
    int rc;

    superblock->lock =
        openat(superblock->dir, LOCK_NAME, O_RDWR | O_CREAT | O_CLOEXEC, 0644);
    if (superblock->lock < 0) {
        rc = -errno;
        errmsg_set(msg, "%s/%s: %s", path, LOCK_NAME, err_text(rc));
        return rc;
    }
    if (flock(superblock->lock, LOCK_EX | LOCK_NB) != 0) {
        rc = errno == EWOULDBLOCK ? -EBUSY : -errno;
        if (rc == -EBUSY) {
            describe_holder(superblock->dir, path, msg);
        } else {
            errmsg_set(msg, "%s: cannot be locked: %s", path, err_text(rc));
        }
        return rc;
    }
    /* The pid is used only in the message above. */
    (void)snprintf(pid, sizeof pid, "%ld\n", (long)getpid());
    rc = ftruncate(superblock->lock, 0) == 0
             ? fd_write_all(superblock->lock, pid, strlen(pid))
             : -errno;
    if (rc != 0) {
        errmsg_set(msg, "%s/%s: cannot be written: %s", path, LOCK_NAME,
                   err_text(rc));
    }
    return rc;
}

static int write_locked(struct superblock *superblock,
                        const struct content *content)
{
    char text[TEXT_MAX] = "";

    print(content, text);
    return fd_replace_file(superblock->dir, NAME, text, strlen(text));
}

int superblock_renew(struct superblock *superblock)
{
    struct content content;
    int rc;

    LOCK_GUARD(&superblock->mutex);
    content = superblock->content;
    content.incarnation = random_id();
    rc = write_locked(superblock, &content);
    if (rc == 0) {
        superblock->content.incarnation = content.incarnation;
    }
    return rc;
}

int superblock_require_level(struct superblock *superblock,
                             uint32_t feature_level)
{
    struct content content;
    int rc = 0;

    if (feature_level > FEATURE_LEVEL_MAX) {
        return -EINVAL;
    }
    LOCK_GUARD(&superblock->mutex);
    content = superblock->content;
    content.format = SUPERBLOCK_FORMAT_BASE + feature_level;
    if (content.format > superblock->content.format) {
        rc = write_locked(superblock, &content);
        if (rc == 0) {
            superblock->content.format = content.format;
        }
    }
    return rc;
}

uint32_t superblock_level(struct superblock *superblock)
{
    uint64_t format;

    (void)pthread_mutex_lock(&superblock->mutex);
    format = superblock->content.format;
    (void)pthread_mutex_unlock(&superblock->mutex);
    return (uint32_t)(format - SUPERBLOCK_FORMAT_BASE);
}

bool superblock_has_changed(struct superblock *superblock)
{
    char expected[TEXT_MAX] = "";
    char found[TEXT_MAX] = "";
    int rc;

    (void)pthread_mutex_lock(&superblock->mutex);
    print(&superblock->content, expected);
    rc = read_text(superblock->dir, NAME, found);
    (void)pthread_mutex_unlock(&superblock->mutex);
    return rc == 0 ? strcmp(found, expected) != 0
                   : rc == -ENOENT || state_file_is_damage(rc);
}

/* Initialize the directory for the node. */
static int create(struct superblock *superblock,
                  const char *path,
                  const struct superblock_identity *identity,
                  struct errmsg *msg)
{
    struct content *content = &superblock->content;
    int rc;

    *content = (struct content){ .format = SUPERBLOCK_FORMAT_BASE,
                                 .cluster = identity->cluster,
                                 .node = identity->node,
                                 .incarnation = identity->incarnation,
                                 .started_ns = (uint64_t)identity->started_ns };
    if (content->incarnation == 0) {
        content->started_ns = (uint64_t)clock_real_ns();
        content->incarnation = random_id();
    }
    rc = write_locked(superblock, content);
    if (rc != 0) {
        errmsg_set(msg, "%s/%s: cannot be written: %s", path, NAME,
                   err_text(rc));
    }
    return rc;
}

static int describe_format(const char *path,
                           uint64_t format,
                           struct errmsg *msg)
{
    if (format > SUPERBLOCK_FORMAT_MAX) {
        errmsg_set(msg,
                   "%s: written by a newer Gabion (format %" PRIu64
                   ", this release supports up to %u): upgrade this node",
                   path, format, SUPERBLOCK_FORMAT_MAX);
    } else {
        errmsg_set(msg,
                   "%s: written by an older Gabion (format %" PRIu64
                   "), whose metadata this release cannot read: copy the files "
                   "to a new cluster",
                   path, format);
    }
    return -EINVAL;
}

/* Create the superblock, or verify the existing one. */
static int claim(struct superblock *superblock,
                 const char *path,
                 const struct superblock_identity *identity,
                 struct errmsg *msg)
{
    struct content *content = &superblock->content;
    uint64_t cluster = identity->cluster;
    uint32_t node = identity->node;
    char text[TEXT_MAX] = "";
    int rc = read_text(superblock->dir, NAME, text);

    if (rc == -ENOENT) {
        return create(superblock, path, identity, msg);
    }
    if (rc == 0) {
        rc = parse(text, content);
    }
    if (rc == -EINVAL) {
        return describe_format(path, content->format, msg);
    }
    if (rc != 0) {
        errmsg_set(msg, "%s/%s: damaged or unreadable: %s", path, NAME,
                   err_text(rc));
    } else if (content->cluster != cluster) {
        errmsg_set(msg,
                   "%s: belongs to another cluster, %016" PRIx64
                   " instead of %016" PRIx64,
                   path, content->cluster, cluster);
        rc = -ESTALE;
    } else if (content->node != node) {
        errmsg_set(msg, "%s: belongs to node %" PRIu64 ", not to node %" PRIu32,
                   path, content->node, node);
        rc = -ESTALE;
    }
    return rc;
}

static int take_directory(const char *dir,
                          const struct superblock_identity *identity,
                          bool rebuilds,
                          struct superblock **ret_superblock,
                          struct errmsg *msg)
{
    struct superblock *superblock;
    int rc = data_dir_check_access(dir, true, msg);

    if (rc != 0) {
        return rc;
    }
    superblock = calloc(1, sizeof *superblock);
    if (superblock == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&superblock->mutex, nullptr);
    superblock->lock = -1;
    superblock->dir = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (superblock->dir < 0) {
        rc = -errno;
        errmsg_set(msg, "data directory %s: %s", dir, err_text(rc));
    } else if (!rebuilds) {
        rc = check_directory(superblock->dir, dir, msg);
    }
    if (rc == 0) {
        rc = take_lock(superblock, dir, msg);
    }
    if (rc == 0) {
        rc = rebuilds ? create(superblock, dir, identity, msg)
                      : claim(superblock, dir, identity, msg);
    }
    if (rc != 0) {
        superblock_close(superblock);
        return rc;
    }
    *ret_superblock = superblock;
    return 0;
}

int superblock_open(const char *dir,
                    uint64_t cluster,
                    uint32_t node,
                    struct superblock **ret_superblock,
                    struct errmsg *msg)
{
    const struct superblock_identity identity = { .cluster = cluster,
                                                  .node = node };

    return take_directory(dir, &identity, false, ret_superblock, msg);
}

int superblock_rebuild(const char *dir,
                       const struct superblock_identity *identity,
                       struct superblock **ret_superblock,
                       struct errmsg *msg)
{
    return take_directory(dir, identity, true, ret_superblock, msg);
}

int superblock_lock_shared(const char *dir, int *ret_lock, struct errmsg *msg)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc = 0;

    *ret_lock = fd >= 0 ? openat(fd, LOCK_NAME, O_RDONLY | O_CLOEXEC) : -1;
    if (*ret_lock >= 0 && flock(*ret_lock, LOCK_SH | LOCK_NB) != 0 &&
        errno == EWOULDBLOCK) {
        describe_holder(fd, dir, msg);
        (void)close(*ret_lock);
        *ret_lock = -1;
        rc = -EBUSY;
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return rc;
}

int superblock_directory(const struct superblock *superblock)
{
    return superblock->dir;
}

uint64_t superblock_incarnation(const struct superblock *superblock)
{
    return superblock->content.incarnation;
}

int64_t superblock_started_ns(const struct superblock *superblock)
{
    return (int64_t)superblock->content.started_ns;
}

void superblock_close(struct superblock *superblock)
{
    if (superblock == nullptr) {
        return;
    }
    if (superblock->lock >= 0) {
        (void)close(superblock->lock);
    }
    if (superblock->dir >= 0) {
        (void)close(superblock->dir);
    }
    (void)pthread_mutex_destroy(&superblock->mutex);
    free(superblock);
}
