#include "storaged/join/metadata_lost.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/local_dir.h"
#include "common/log.h"
#include "storaged/join/formation_file.h"

#define MARK     "founded"
#define LOG      "meta/raft.db"
#define SEGMENTS "blocks/segments"

static const char text[] = "This node has metadata, in the directory meta.\n";

/* Errors: -ENOENT; others of access(2), after which it may still exist */
static int find(const struct superblock *superblock, const char *name)
{
    if (faccessat(superblock_directory(superblock), name, F_OK, 0) == 0) {
        return 0;
    }
    return errno == ENOTDIR ? -ENOENT : -errno;
}

/* Blocks are stored only once the cluster has formed. They show that the node
 * has had metadata even if the marker file is lost too. */
static bool has_blocks(const struct superblock *superblock)
{
    LOCAL_DIR(dir, superblock_directory(superblock), SEGMENTS);
    bool found = false;

    while (!found && local_dir_next(&dir)) {
        struct stat st;

        found = fstatat(dir.fd, dir.name, &st, 0) == 0 && S_ISREG(st.st_mode) &&
                st.st_size > 0;
    }
    return found;
}

/* The order matters: after a crash in between, the next start repeats it all.
 */
int metadata_lost_check(struct superblock *superblock, struct errmsg *msg)
{
    int rc = find(superblock, LOG);

    if (rc != 0 && rc != -ENOENT) {
        errmsg_set(msg, "cannot examine %s in the data directory: %s", LOG,
                   err_text(rc));
        return rc;
    }
    if (rc == 0 ||
        (find(superblock, MARK) == -ENOENT && !has_blocks(superblock))) {
        return 0;
    }
    rc = formation_file_leave(superblock_directory(superblock), msg);
    if (rc == 0) {
        rc = superblock_renew(superblock);
    }
    if (rc != 0) {
        return rc;
    }
    log_warn("the metadata of this node is lost, requesting new replicas "
             "incarnation=%016" PRIx64,
             superblock_incarnation(superblock));
    return 0;
}

bool metadata_lost_has_damaged_marker(const struct superblock *superblock)
{
    int fd =
        openat(superblock_directory(superblock), MARK, O_RDONLY | O_CLOEXEC);
    char found[sizeof text] = "";
    ssize_t n;

    if (fd < 0) {
        return false;
    }
    n = read(fd, found, sizeof found);
    (void)close(fd);
    return n != (ssize_t)strlen(text) || memcmp(found, text, sizeof text) != 0;
}

int metadata_lost_write_marker(const struct superblock *superblock,
                               struct errmsg *msg)
{
    int rc = find(superblock, MARK) == 0 &&
                     !metadata_lost_has_damaged_marker(superblock)
                 ? 0
                 : fd_replace_file(superblock_directory(superblock), MARK, text,
                                   strlen(text));

    if (rc != 0) {
        errmsg_set(msg, "cannot write the file '%s' in the data directory: %s",
                   MARK, err_text(rc));
    }
    return rc;
}
