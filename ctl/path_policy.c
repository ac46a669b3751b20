#include "ctl/path_policy.h"

#include <errno.h>
#include <fts.h>
#include <inttypes.h>
#include <string.h>
#include <sys/xattr.h>

#include "ctl/util/json.h"

#define NAME   "gabion.policy"
#define REASON "gabion.policy.refusal"

/* Describe a failure with the mount's own reason, or else with the errno. */
static void explain(const char *path, int error, struct errmsg *msg)
{
    struct errmsg reason = { "" };
    ssize_t length =
        getxattr(path, REASON, reason.text, sizeof reason.text - 1);

    if (length > 0) {
        reason.text[length] = '\0';
        errmsg_set(msg, "%s", reason.text);
    } else if (error == EOPNOTSUPP || error == ENODATA) {
        errmsg_set(msg, "%s is not on a gabion mount", path);
    } else {
        errmsg_set(msg, "%s: %s", path,
                   error == EPERM
                       ? "only the owner or root can change the policy"
                       : err_text(error));
    }
}

int path_policy_show(const char *path,
                     bool json,
                     FILE *file,
                     struct errmsg *msg)
{
    char text[64] = "";
    ssize_t length = getxattr(path, NAME, text, sizeof text - 1);

    if (length < 0) {
        int error = errno;

        explain(path, error, msg);
        return -error;
    }
    if (json) {
        json_print(json_pack("{s:o}", "policy", json_text(text)), file);
    } else {
        (void)fprintf(file, "%s\n", text);
    }
    return 0;
}

static int set_one(const char *path, const char *policy, struct errmsg *msg)
{
    if (setxattr(path, NAME, policy, strlen(policy), 0) != 0) {
        int error = errno;

        explain(path, error, msg);
        return -error;
    }
    return 0;
}

/* Set the policy of everything below the root of the tree. */
static int set_below(FTS *tree,
                     const char *policy,
                     FILE *errors,
                     struct errmsg *msg)
{
    const FTSENT *entry;
    uint64_t n_failed = 0;
    int first_rc = 0;

    while ((entry = fts_read(tree)) != NULL) {
        int rc = 0;

        if (entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR) {
            rc = -entry->fts_errno;
            explain(entry->fts_path, entry->fts_errno, msg);
        } else if (entry->fts_level > 0 &&
                   (entry->fts_info == FTS_F || entry->fts_info == FTS_D)) {
            rc = set_one(entry->fts_path, policy, msg);
        }
        if (rc != 0 && rc != -ENOENT) { /* removed in the meantime */
            (void)fprintf(errors, "gabion: %s\n", msg->text);
            first_rc = first_rc != 0 ? first_rc : rc;
            n_failed++;
        }
    }
    if (errno != 0) { /* fts_read() failed */
        first_rc = -errno;
        errmsg_set(msg, "directory traversal aborted: %s", err_text(first_rc));
    } else if (n_failed > 0) {
        errmsg_set(msg, "%" PRIu64 " files or directories could not be changed",
                   n_failed);
    }
    return first_rc;
}

int path_policy_set(const char *path,
                    const char *policy,
                    bool recursive,
                    FILE *errors,
                    struct errmsg *msg)
{
    char copy[4096];
    char *paths[] = { copy, NULL };
    int rc = set_one(path, policy, msg);
    FTS *tree;

    if (rc != 0 || !recursive) {
        return rc;
    }
    if (snprintf(copy, sizeof copy, "%s", path) >= (int)sizeof copy) {
        errmsg_set(msg, "%s", err_text(ENAMETOOLONG));
        return -ENAMETOOLONG;
    }
    tree = fts_open(
        paths, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR | FTS_XDEV, NULL);
    if (tree == NULL) {
        rc = -errno;
        errmsg_set(msg, "%s: %s", path, err_text(rc));
        return rc;
    }
    rc = set_below(tree, policy, errors, msg);
    (void)fts_close(tree);
    return rc;
}
