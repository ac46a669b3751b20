/* `gabion policy`: how the files of a mount are stored. */
#include <errno.h>
#include <fts.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "cli/argument_values.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cluster/meta/history_escape.h"
#include "common/clock.h"
#include "common/object/policy.h"
#include "common/thread/backoff.h"
#include "ctl/tree/trash.h"
#include "ctl/util/json.h"

#define NAME   "gabion.policy"
#define REASON "gabion.policy.refusal"

/* Where a bucket has its noncurrent versions. */
#define S3_RESERVED "/.gabion-s3"
#define S3_HISTORY  "/versions"

/* The shards of an upgraded cluster reach its level within this time. */
#define LEVEL_WAIT_MS  5000
#define LEVEL_PAUSE_MS 200

/* Whether `error` comes from a Gabion mount, not from another filesystem. */
static bool lacks_level(const char *path, int error)
{
    return error == EOPNOTSUPP && getxattr(path, NAME, NULL, 0) > 0;
}

/* Describe a failure with the mount's own reason, or else with the errno. */
static void explain(const char *path, int error, struct errmsg *msg)
{
    struct errmsg reason = { "" };
    ssize_t length =
        getxattr(path, REASON, reason.text, sizeof reason.text - 1);

    if (length > 0) {
        reason.text[length] = '\0';
        errmsg_set(msg, "%s", reason.text);
    } else if (lacks_level(path, error)) {
        errmsg_set(msg,
                   "%s: the cluster has not reached the feature level for this "
                   "policy: upgrade and start all nodes, then try again",
                   path);
    } else if (error == EOPNOTSUPP || error == ENODATA) {
        errmsg_set(msg, "%s is not on a gabion mount", path);
    } else {
        errmsg_set(msg, "%s: %s", path,
                   error == EPERM ? "only the owner or root can change the "
                                    "policy, and not under S3 object lock"
                                  : err_text(error));
    }
}

/* Print the policy of a file or directory on a mount.
 *
 * Errors, described in `msg`: -EOPNOTSUPP `path` is not on a Gabion mount;
 * others of getxattr(2) */
static int path_policy_show(const char *path,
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
    struct backoff backoff =
        backoff_until(clock_mono_ms() + LEVEL_WAIT_MS, LEVEL_PAUSE_MS);

    while (setxattr(path, NAME, policy, strlen(policy), 0) != 0) {
        int error = errno;

        explain(path, error, msg);
        if (!lacks_level(path, error) || backoff_wait(&backoff) != 0) {
            return -error;
        }
    }
    return 0;
}

/* The inodes below a directory that get a policy. */
struct selection {
    char *root; /* borrowed */
    /* Only the files whose paths below it start with this, apart from their
     * slashes. NULL: all files and directories. */
    const char *code;
};

static bool is_selected(const struct selection *selection, const FTSENT *entry)
{
    const char *code = selection->code;

    if (code == NULL) {
        return entry->fts_info == FTS_F || entry->fts_info == FTS_D;
    }
    for (const char *c = entry->fts_path + strlen(selection->root);
         *code != '\0'; c++) {
        if (*c != '/' && *c != *code++) {
            return false;
        }
    }
    return entry->fts_info == FTS_F;
}

static int set_below(FTS *tree,
                     const struct selection *selection,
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
        } else if (entry->fts_level > 0 && is_selected(selection, entry)) {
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

static int set_selected(struct selection selection,
                        const char *policy,
                        FILE *errors,
                        struct errmsg *msg)
{
    char *paths[] = { selection.root, NULL };
    int follow = selection.code == NULL ? FTS_COMFOLLOW : 0;
    FTS *tree =
        fts_open(paths, FTS_PHYSICAL | follow | FTS_NOCHDIR | FTS_XDEV, NULL);
    int rc;

    if (tree == NULL) {
        rc = -errno;
        errmsg_set(msg, "%s: %s", selection.root, err_text(rc));
        return rc;
    }
    rc = set_below(tree, &selection, policy, errors, msg);
    (void)fts_close(tree);
    return rc;
}

/* If the first `length` bytes of the directory's real path name a bucket, set
 * the policy of the noncurrent versions of the directory's keys. */
static int set_versions(const char *directory,
                        int length,
                        const char *policy,
                        FILE *errors,
                        struct errmsg *msg)
{
    char history[PATH_MAX + sizeof S3_RESERVED S3_HISTORY];
    char code[2 * PATH_MAX + 1];
    char *end = code;
    struct stat status;

    (void)snprintf(history, sizeof history, "%.*s" S3_RESERVED, length,
                   directory);
    if (lstat(history, &status) != 0 || !S_ISDIR(status.st_mode)) {
        return 0;
    }
    memcpy(history + strlen(history), S3_HISTORY, sizeof S3_HISTORY);
    if (lstat(history, &status) != 0) {
        if (errno != ENOENT) {
            (void)fprintf(errors,
                          "gabion: S3 versions in %s keep their policy: %s\n",
                          history, err_text(errno));
        }
        return 0;
    }
    for (const char *c = directory + length + 1; *c != '\0'; c++) {
        end = history_escape(*c, end);
    }
    *history_escape('/', end) = '\0';
    return set_selected((struct selection){ history, code }, policy, errors,
                        msg);
}

static bool encrypts(const char *policy)
{
    uint32_t k, m, suffixes;

    return policy_parse_full(policy, &k, &m, &suffixes, NULL) == 0 &&
           (suffixes & POLICY_ENCRYPTED) != 0;
}

/* A failure is no error, because a restore encrypts what it brings back. */
static void set_trash(const char *path,
                      const char *policy,
                      const char *identity,
                      FILE *errors)
{
    struct errmsg why = { "" };
    int rc = trash_follow_policy(path, identity, &why);

    if (rc != 0 && rc != -EACCES) {
        (void)fprintf(
            errors,
            "gabion: warning: any files in the trash keep their policy: %s\n",
            why.text);
    } else if (rc != 0 && encrypts(policy)) {
        (void)fputs("gabion: without an administrator's identity, any files in "
                    "the trash are encrypted only when they are restored\n",
                    errors);
    }
}

/* Set the policy of `path` to `policy`, which is "default" or text that
 * policy_parse() reads. With `recursive`, also set it on everything in the
 * directory. Entries that cannot be changed are reported to `errors`, and the
 * others are still changed. The directory's trash is included if `identity`, a
 * file or NULL, gives access to it.
 *
 * Errors, described in `msg`: those of path_policy_show(); the setxattr(2)
 * error of one of the entries; those of trash_follow_policy() */
static int path_policy_set(const char *path,
                           const char *policy,
                           bool recursive,
                           const char *identity,
                           FILE *errors,
                           struct errmsg *msg)
{
    char copy[PATH_MAX];
    int rc = set_one(path, policy, msg);

    if (rc != 0 || !recursive) {
        return rc;
    }
    if (snprintf(copy, sizeof copy, "%s", path) >= (int)sizeof copy) {
        errmsg_set(msg, "%s", err_text(ENAMETOOLONG));
        return -ENAMETOOLONG;
    }
    rc = set_selected((struct selection){ copy, NULL }, policy, errors, msg);
    set_trash(path, policy, identity, errors);
    if (!encrypts(policy) || realpath(path, copy) == NULL) {
        return rc;
    }
    for (int i = 1; copy[i] != '\0'; i++) {
        int version_rc =
            copy[i] == '/' ? set_versions(copy, i, policy, errors, msg) : 0;

        rc = rc != 0 ? rc : version_rc;
    }
    return rc;
}

/* Policies are read and set through a mount. Only -R needs an identity, for the
 * trash. */
static int check(struct tree_call *call, struct errmsg *msg)
{
    const char *policy = call->operands[1];
    bool is_recursive = tree_call_has(call, "R");

    call->flags |= is_recursive ? TREE_SEEDS_OPTIONAL : TREE_LOCAL;
    if (policy != NULL) {
        return argument_check_policy(call, policy, msg);
    }
    return is_recursive ? argument_refuse("-R needs a policy to set", msg) : 0;
}

static int run(const struct tree_call *call, struct errmsg *msg)
{
    const char *path = call->operands[0];
    const char *policy = call->operands[1];
    int rc = 0;

    if (policy != NULL) {
        rc = path_policy_set(path, policy, tree_call_has(call, "R"),
                             call->identity, stderr, msg);
    }
    if (rc == 0 && (policy == NULL || call->json)) {
        rc = path_policy_show(path, call->json, call->file, msg);
    }
    return rc;
}

/* clang-format off */
static const char help[] =
    "gabion policy PATH [--json]\n"
    "gabion policy PATH POLICY [-R]\n"
    "\n"
    "Show or set the storage policy of a file or directory on a mount. New files\n"
    "inherit the policy of their directory. When a file's policy changes, its data is\n"
    "converted in the background. A policy is refused if the cluster has too few\n"
    "nodes for it. Files of up to 16 KiB are stored with the metadata at first, and\n"
    "by their policy once they have been idle for the setting rewrite_after.\n"
    "\n"
    "Policies:\n"
    "  ec:K+M    erasure coding with K data and M parity blocks on K+M nodes;\n"
    "            survives M failures and uses (K+M)/K times the file size\n"
    "  copies:N  replication on N nodes; survives N-1 failures\n"
    "  default   the cluster's policy: see gabion config\n"
    "\n"
    "Append \",zstd\" to compress file contents. Data that does not compress is\n"
    "stored as it is. Mounts of release 0.1 cannot read compressed files.\n"
    "Append \",encrypted\" to encrypt file contents at rest. File names are not\n"
    "encrypted. Each node needs the key file, which is `keys` in storaged.conf.\n"
    "\n"
    "Options:\n"
    "  -R               also set the policy of everything below the directory; with\n"
    "                   an administrator's identity, also in its trash\n" JSON_OPTION
    "\n"
    "Exit status: 0 success; 1 failure; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion policy /mnt/gabion/db copies:3\n"
    "  gabion policy /mnt/gabion/src default,zstd\n"
    "  gabion policy /mnt/gabion/letters default,encrypted -R\n";
/* clang-format on */

const struct tree_group policy_group = {
    .name = "policy",
    .summary =
        "show or set erasure coding, replication and encryption of a path",
    .help = help,
    .flags = TREE_PRECHECKED,
    .command = { .required = { "a path on a Gabion mount" },
                 .n_optional = 1,
                 .options = { "R" },
                 .check = check,
                 .run = run },
};
