/* `gabion policy`: how files are stored. */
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
#include "cli/local_path.h"
#include "cli/output/json.h"
#include "cluster/meta/history_escape.h"
#include "common/object/policy.h"
#include "ctl/policy/cluster_policy.h"
#include "ctl/tree/trash.h"

#define NAME    "gabion.policy"
#define REASON  "gabion.policy.refusal"
#define STORED  "gabion.policy.stored"
#define DECRYPT "gabion.policy.decrypt"

/* Where a bucket has its noncurrent versions. */
#define S3_RESERVED "/.gabion-s3"
#define S3_HISTORY  "/versions"

/* Describe a failure with the mount's own reason, or else with the errno.
 * Returns the command's error. */
static int explain(const char *path, int error, struct errmsg *msg)
{
    struct errmsg reason = { "" };
    ssize_t length =
        getxattr(path, REASON, reason.text, sizeof reason.text - 1);

    if (length > 0) {
        reason.text[length] = '\0';
        errmsg_set(msg, "%s", reason.text);
        return error == ENOSPC ? -ERR_TOO_WIDE : -error;
    }
    if (error == ENOSPC) {
        errmsg_set(msg,
                   "%s: no space for this policy, which also applies to the "
                   "file's preallocated ranges: see gabion df",
                   path);
    } else if (error == EOPNOTSUPP || error == ENODATA) {
        errmsg_set(msg, "%s is not on a gabion mount", path);
    } else {
        errmsg_set(msg, "%s: %s", path,
                   error == EPERM ? "only the owner or root can change the "
                                    "policy, and not under S3 object lock"
                                  : err_text(error));
    }
    return -error;
}

/* Get the policy of a file or directory on a mount.
 *
 * Errors, described in `msg`: -EOPNOTSUPP `path` is not on a Gabion mount;
 * others of getxattr(2) */
static int path_policy_get(const char *path,
                           struct policy_texts *ret_texts,
                           struct errmsg *msg)
{
    *ret_texts = (struct policy_texts){ "", "" };
    if (getxattr(path, NAME, ret_texts->policy, POLICY_TEXT_SIZE - 1) < 0 ||
        (getxattr(path, STORED, ret_texts->stored, POLICY_TEXT_SIZE - 1) < 0 &&
         errno != ENODATA && errno != EOPNOTSUPP)) {
        return explain(path, errno, msg);
    }
    return 0;
}

/* A mount of 0.6.0 lacks DECRYPT, and removes encryption without it. */
static int set_one(const char *path,
                   const char *policy,
                   bool decrypts,
                   struct errmsg *msg)
{
    const char *name =
        decrypts && getxattr(path, DECRYPT, nullptr, 0) > 0 ? DECRYPT : NAME;

    return setxattr(path, name, policy, strlen(policy), 0) == 0
               ? 0
               : explain(path, errno, msg);
}

static bool encrypts(const char *policy)
{
    uint32_t k, m, suffixes;

    return policy_parse_full(policy, &k, &m, &suffixes, nullptr) == 0 &&
           (suffixes & POLICY_ENCRYPTED) != 0;
}

/* The policy to set, and what encrypted inodes get instead. */
struct wish {
    const char *policy;    /* borrowed */
    const char *encrypted; /* borrowed; NULL: the same */
    bool decrypts;
    uint64_t n_kept;
};

static const char *add_encryption(const char *policy, struct arena *arena)
{
    const char *cold = strcasestr(policy, "then");
    int length =
        (int)(cold != nullptr ? (size_t)(cold - policy) : strlen(policy));

    return arena_printf(arena, "%.*s,encrypted %s", length, policy,
                        policy + length);
}

/* An inode whose policy cannot be read might be encrypted, and is left alone.
 */
static int grant(const char *path, struct wish *wish, struct errmsg *msg)
{
    char old[POLICY_TEXT_SIZE] = "";
    bool keeps;
    int rc;

    if (wish->encrypted != nullptr &&
        getxattr(path, NAME, old, sizeof old - 1) < 0) {
        return explain(path, errno, msg);
    }
    keeps = encrypts(old);
    rc = set_one(path, keeps ? wish->encrypted : wish->policy, wish->decrypts,
                 msg);
    wish->n_kept += rc == 0 && keeps;
    return rc;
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

    if (code == nullptr) {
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
                     struct wish *wish,
                     FILE *errors,
                     struct errmsg *msg)
{
    FTSENT *entry;
    uint64_t n_failed = 0;
    int first_rc = 0;

    while ((entry = fts_read(tree)) != nullptr) {
        int rc = 0;

        if (entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR) {
            rc = explain(entry->fts_path, entry->fts_errno, msg);
        } else if (entry->fts_level > 0 && is_selected(selection, entry)) {
            rc = grant(entry->fts_path, wish, msg);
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
                        struct wish *wish,
                        FILE *errors,
                        struct errmsg *msg)
{
    char *paths[] = { selection.root, nullptr };
    int follow = selection.code == nullptr ? FTS_COMFOLLOW : 0;
    FTS *tree = fts_open(paths, FTS_PHYSICAL | follow | FTS_NOCHDIR | FTS_XDEV,
                         nullptr);
    int rc;

    if (tree == nullptr) {
        rc = -errno;
        errmsg_set(msg, "%s: %s", selection.root, err_text(rc));
        return rc;
    }
    rc = set_below(tree, &selection, wish, errors, msg);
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
    return set_selected((struct selection){ history, code },
                        &(struct wish){ .policy = policy }, errors, msg);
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

/* Set the policy of a path on a mount, and with -R of everything in the
 * directory. Entries that cannot be changed are reported to `errors`, and the
 * others are still changed. The directory's trash is included if the call's
 * identity gives access to it.
 *
 * Errors, described in `msg`: those of path_policy_get(); the setxattr(2)
 * error of one of the entries; those of trash_follow_policy() */
static int path_policy_set(const struct tree_call *call,
                           struct wish *wish,
                           FILE *errors,
                           struct errmsg *msg)
{
    const char *path = call->operands[0];
    const char *policy = call->operands[1];
    char copy[PATH_MAX];
    int rc = grant(path, wish, msg);

    if (rc != 0 || !tree_call_has(call, "R")) {
        return rc;
    }
    if (snprintf(copy, sizeof copy, "%s", path) >= (int)sizeof copy) {
        errmsg_set(msg, "%s", err_text(ENAMETOOLONG));
        return -ENAMETOOLONG;
    }
    rc = set_selected((struct selection){ copy, nullptr }, wish, errors, msg);
    set_trash(path, policy, call->identity, errors);
    if (!encrypts(policy) || realpath(path, copy) == nullptr) {
        return rc;
    }
    for (int i = 1; copy[i] != '\0'; i++) {
        int version_rc =
            copy[i] == '/' ? set_versions(copy, i, policy, errors, msg) : 0;

        rc = rc != 0 ? rc : version_rc;
    }
    return rc;
}

/* Whether the path starts at the root of the cluster's filesystem. */
static bool is_in_cluster(const char *path)
{
    return path[0] == '/' && !local_path_is_on_mount(path) &&
           getxattr(path, NAME, nullptr, 0) < 0;
}

/* On a mount only -R needs an identity, for the trash. */
static int check_policy(struct tree_call *call, struct errmsg *msg)
{
    const char *policy = call->operands[1];
    bool is_recursive = tree_call_has(call, "R");
    struct errmsg why = { "" };
    struct local_path local;

    if (local_path_translate(call->operands[0], &local, &why) ==
        -EHOSTUNREACH) {
        errmsg_set(msg, "%s", why.text);
        return -EHOSTUNREACH;
    }
    call->flags |= is_recursive || is_in_cluster(call->operands[0])
                       ? TREE_SEEDS_OPTIONAL
                       : TREE_LOCAL;
    if (tree_call_has(call, "decrypt") &&
        (policy == nullptr || encrypts(policy))) {
        return argument_refuse("--decrypt needs a policy without encryption",
                               msg);
    }
    if (policy != nullptr) {
        return argument_check_policy(call, policy, msg);
    }
    return is_recursive ? argument_refuse("-R needs a policy to set", msg) : 0;
}

/* --cold and --after become part of the operand. */
static int check(struct tree_call *call, struct errmsg *msg)
{
    const char *cold = tree_call_option(call, "cold");
    const char *after = tree_call_option(call, "after");

    if (cold == nullptr && after != nullptr) {
        return argument_refuse("--after needs --cold", msg);
    }
    if (cold != nullptr && call->operands[1] == nullptr) {
        return argument_refuse("--cold needs a hot policy to set", msg);
    }
    if (cold != nullptr) {
        const char **operands = ARENA_NEW(&call->arena, const char *, 3);

        operands[0] = call->operands[0];
        operands[1] =
            arena_printf(&call->arena, "%s then %s after %s", call->operands[1],
                         cold, after != nullptr ? after : "30d");
        call->operands = operands;
    }
    return check_policy(call, msg);
}

static bool wants_output(const struct tree_call *call)
{
    return call->operands[1] == nullptr || call->json;
}

static void print(const struct tree_call *call,
                  const struct policy_texts *texts)
{
    bool has_former = texts->stored[0] != '\0';

    if (call->json) {
        json_t *object = json_pack("{s:o}", "policy", json_text(texts->policy));

        if (has_former) {
            json_put(&object, "stored", json_text(texts->stored));
        }
        json_print(object, call->file);
    } else if (has_former) {
        (void)fprintf(call->file, "%s (new data: %s)\n", texts->stored,
                      texts->policy);
    } else {
        (void)fprintf(call->file, "%s\n", texts->policy);
    }
}

static int run_on_mount(const struct tree_call *call,
                        struct policy_texts *ret_texts,
                        struct errmsg *msg)
{
    const char *path = call->operands[0];
    struct wish wish = { .policy = call->operands[1],
                         .decrypts = tree_call_has(call, "decrypt") };
    struct arena arena = { 0 };
    int rc = 0;

    if (wish.policy != nullptr) {
        if (!encrypts(wish.policy) && !wish.decrypts) {
            wish.encrypted = add_encryption(wish.policy, &arena);
        }
        rc = path_policy_set(call, &wish, stderr, msg);
        cluster_policy_note_kept(wish.n_kept);
    }
    arena_close(&arena);
    return rc == 0 && wants_output(call) ? path_policy_get(path, ret_texts, msg)
                                         : rc;
}

static int run_in_cluster(struct tree_call call,
                          struct policy_texts *ret_texts,
                          struct errmsg *msg)
{
    struct tree_path path;
    int rc = tree_call_connect(&call, &call.rpc, &call.map, msg);

    if (rc == 0) {
        rc = tree_path_find(call.rpc, call.map, call.operands[0], &path, msg);
    }
    if (rc == 0 && path.ino == 0) {
        errmsg_set(
            msg,
            "%s is not on a gabion mount, and the cluster has no such path",
            call.operands[0]);
        rc = -ENOENT;
    }
    if (rc == 0 && call.operands[1] != nullptr) {
        rc = cluster_policy_set(&call, &path, msg);
    }
    if (rc == 0 && wants_output(&call)) {
        rc = cluster_policy_get(&call, &path, ret_texts, msg);
    }
    cluster_map_unref(call.map);
    rpc_client_free(call.rpc);
    return rc;
}

static int run(const struct tree_call *call, struct errmsg *msg)
{
    struct policy_texts texts = { "", "" };
    int rc = call->n_seeds > 0 && is_in_cluster(call->operands[0])
                 ? run_in_cluster(*call, &texts, msg)
                 : run_on_mount(call, &texts, msg);

    if (rc == 0 && wants_output(call)) {
        print(call, &texts);
    }
    return rc;
}

/* clang-format off */
static const char help[] =
    "gabion policy PATH [--json]\n"
    "gabion policy PATH POLICY [--cold POLICY [--after TIME]] [-R] [--decrypt]\n"
    "\n"
    "Show or set the storage policy of a file or directory. New files inherit the\n"
    "policy of their directory. When a file's policy changes, its data is\n"
    "converted in the background. A policy is refused if the cluster has too few\n"
    "nodes for it. Files of up to 16 KiB are stored with the metadata at first, and\n"
    "by their policy once they have been idle for the setting rewrite_after.\n"
    "\n"
    "PATH is on a mount, or starts at the root of the cluster's filesystem. A file\n"
    "that was written under an earlier default policy is shown with both, as in\n"
    "\"copies:1 (new data: copies:3)\". Setting a policy, even default, converts it.\n"
    "\n"
    "Policies:\n"
    "  ec:K+M    erasure coding with K data and M parity blocks on K+M nodes;\n"
    "            survives M failures and uses (K+M)/K times the file size\n"
    "  copies:N  replication on N nodes; survives N-1 failures\n"
    "  default   the cluster's policy: see gabion config\n"
    "\n"
    "Append \",zstd\" to compress file contents. Data that does not compress is\n"
    "stored as it is.\n"
    "Append \",encrypted\" to encrypt file contents at rest. File names are not\n"
    "encrypted. Each node needs the key file, which is `keys` in storaged.conf.\n"
    "Append \",hdd\", \",ssd\" or \",nvme\" to use only that class of disks.\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS
    "  --cold POLICY    move data to this policy once it is unused; see gabion tier\n"
    "  --after TIME     the time without use for that, or never (default: 30d)\n"
    "  -R               also set the policy of everything below the directory; with\n"
    "                   an administrator's identity, also in its trash\n"
    "  --decrypt        remove encryption; otherwise encrypted files stay so\n" JSON_OPTION
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion policy /mnt/gabion/db copies:3\n"
    "  gabion policy /mnt/gabion/home copies:3,ssd --cold ec:4+2,hdd --after 30d\n"
    "  gabion policy /mnt/gabion/src default,zstd\n"
    "  gabion policy /mnt/gabion/letters default,encrypted -R\n";
/* clang-format on */

const struct tree_group policy_group = {
    .name = "policy",
    .summary =
        "show or set erasure coding, replication and encryption of a path",
    .help = help,
    .flags = TREE_PRECHECKED,
    .command = { .required = { "a path on a Gabion mount or in the cluster" },
                 .n_optional = 1,
                 .options = { "R", "decrypt", "cold=", "after=" },
                 .check = check,
                 .run = run },
};
