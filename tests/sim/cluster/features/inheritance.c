/* What a directory passes on to new files: its storage policy
 * (docs/policies.md), its default ACL and its group (acl(5), inode(7)). */
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <string.h>

#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/features/manifest.h"

#define POLICY_XATTR "gabion.policy"
#define ACCESS_ACL   "system.posix_acl_access"
#define DEFAULT_ACL  "system.posix_acl_default"

struct acl {
    struct posix_acl_xattr_header header;
    struct posix_acl_xattr_entry owner, user, group, mask, others;
};

/* ----------------------------------------------------------------- policies */

static int set_policy(struct episode *episode,
                      const char *path,
                      const char *policy)
{
    return sys_setxattr(episode_writer(episode, 0), path, POLICY_XATTR, policy,
                        strlen(policy), 0);
}

static void expect_compression(struct episode *episode,
                               const char *path,
                               bool is_on)
{
    char policy[128] = "";

    MUST(episode, sys_getxattr(episode_reader(episode), path, POLICY_XATTR,
                               policy, sizeof policy - 1));
    episode_claim(episode, (strstr(policy, "zstd") != nullptr) == is_on,
                  "wrong policy", "%s has %s", path, policy);
}

static void run_policy(struct episode *episode)
{
    bool encrypts = sim_cluster.has_keys && rng_one_in(&episode->rng, 2);
    const struct manifest *tree;

    EXPECT(episode, set_policy(episode, episode->path, "ec:0+1"), -EINVAL);
    MUST(episode,
         set_policy(episode, episode->path,
                    encrypts ? "default,zstd,encrypted" : "default,zstd"));
    tree = manifest_change(episode, episode->path, CHANGES_ANY);
    for (size_t i = 1; i < tree->n; i++) {
        const char *path = episode_path(episode, "%s", tree->items[i].path + 1);

        if (S_ISREG(tree->items[i].stat.st_mode) &&
            tree->items[i].stat.st_nlink == 1) {
            expect_compression(episode, path, true);
            MUST(episode, set_policy(episode, path, "default"));
            expect_compression(episode, path, false);
        }
    }
    episode_sync(episode);
    episode->kept = manifest_expect(episode, tree, tree->top);
}

/* ------------------------------------------------------------------- access */

static void expect_mode(struct episode *episode, const char *path, mode_t mode)
{
    struct stat stat = { 0 };

    MUST(episode, sys_stat(episode_reader(episode), path, &stat));
    episode_claim(episode, stat.st_mode == mode && stat.st_gid == episode->uid,
                  "wrong mode", "%s has %o and group %u", path, stat.st_mode,
                  stat.st_gid);
}

static struct acl make_acl(mode_t mode)
{
    const uint32_t none = (uint32_t)ACL_UNDEFINED_ID;

    return (struct acl){ .header = { POSIX_ACL_XATTR_VERSION },
                         .owner = { ACL_USER_OBJ, mode >> 6 & 7, none },
                         .user = { ACL_USER, ACL_READ | ACL_WRITE, 1 },
                         .group = { ACL_GROUP_OBJ, ACL_READ, none },
                         .mask = { ACL_MASK, mode >> 3 & 7, none },
                         .others = { ACL_OTHER, mode & 7, none } };
}

static void expect_acl(struct episode *episode, const char *path, mode_t mode)
{
    const struct acl wanted = make_acl(mode);
    struct acl acl = { 0 };

    expect_mode(episode, path, mode);
    MUST(episode, sys_getxattr(episode_reader(episode), path, ACCESS_ACL, &acl,
                               sizeof acl));
    episode_claim(episode, memcmp(&acl, &wanted, sizeof acl) == 0, "wrong ACL",
                  "%s", path);
}

static void run_access(struct episode *episode)
{
    const struct acl acl = make_acl(0750);
    const char *below = episode_path(episode, "below");
    const char *file = episode_path(episode, "below/file");
    struct program *first = episode_writer(episode, 0);
    struct program *second =
        episode_writer(episode, rng_one_in(&episode->rng, 2));
    struct program *user = program_new(episode->users[0].mount, episode->uid);

    MUST(episode, sys_chown(first, episode->path, 0, episode->uid));
    MUST(episode, sys_chmod(first, episode->path, S_ISGID | 0777));
    MUST(episode,
         sys_setxattr(first, episode->path, DEFAULT_ACL, &acl, sizeof acl, 0));
    MUST(episode, sys_mkdir(second, below, 0777));
    episode_write(episode, second, file, 100, 0);
    expect_acl(episode, below, S_IFDIR | S_ISGID | 0750);
    expect_acl(episode, file, S_IFREG | 0640);

    MUST(episode, sys_chmod(second, file, S_ISUID | S_ISGID | 0777));
    episode_write(episode, user, file, 100, 0);
    expect_acl(episode, file, S_IFREG | 0777);
    MUST(episode, sys_setxattr(first, file, ACCESS_ACL, &acl, sizeof acl, 0));
    MUST(episode, sys_removexattr(second, file, ACCESS_ACL));
    expect_mode(episode, file, S_IFREG | 0750);
    program_free(user);
}

const struct feature feature_policy = { "policy", 15, run_policy, nullptr };
const struct feature feature_access = { "access", 15, run_access, nullptr };
