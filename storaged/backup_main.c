#include "storaged/backup_main.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config.h"
#include "common/log.h"
#include "proto/cluster_client.h"
#include "storaged/backup/backup.h"
#include "storaged/backup/restore.h"
#include "storaged/daemon_options.h"
#include "storaged/state/superblock.h"

#define MAP_TIMEOUT_MS 10000
#define KEEP_DEFAULT   "7d"

/* Exit statuses, as --help tells them. */
enum {
    EXIT_DONE = 0,
    EXIT_PART = 1,
    EXIT_FAILED = 2,
    EXIT_USAGE = 3,
};

static int fail(const char *command, int status, const char *reason)
{
    (void)fprintf(stderr, "gabion %s: %s\n", command, reason);
    return status;
}

/* "2026-12-21 06:00:00", local time. */
static void print_time(int64_t time_ns, char ret_text[32])
{
    time_t seconds = (time_t)(time_ns / 1000000000);
    struct tm parts;

    if (localtime_r(&seconds, &parts) == NULL ||
        strftime(ret_text, 32, "%Y-%m-%d %H:%M:%S", &parts) == 0) {
        ret_text[0] = '\0';
    }
}

/* ------------------------------------------------------------------- backup */

static int take(struct rpc_client *rpc,
                struct cluster_map *map,
                const char *dir)
{
    const struct backup backup = {
        .rpc = rpc, .map = map, .dir = dir, .progress = stderr
    };
    struct backup_result result;
    struct errmsg msg = { "" };
    char taken[32];
    int rc = backup_take(&backup, &result, &msg);

    if (rc != 0) {
        return fail("backup", EXIT_FAILED,
                    msg.text[0] != '\0' ? msg.text : err_text(rc));
    }
    print_time(result.taken_ns, taken);
    (void)printf("%s: all metadata as of %s, %" PRIu64 " KiB\n", dir, taken,
                 result.size >> 10);
    if (result.n_found > 0) {
        (void)printf("it contradicts itself in %" PRIu64
                     " places: see gabion fsck --metadata\n",
                     result.n_found);
    }
    return result.n_found == 0 ? EXIT_DONE : EXIT_PART;
}

int backup_main(int argc, char *const *argv)
{
    struct cluster_query query = { .deadline_ms =
                                       clock_mono_ms() + MAP_TIMEOUT_MS };
    struct rpc_client *rpc = NULL;
    struct cluster_map *map = NULL;
    struct errmsg msg = { "" };
    int status = EXIT_FAILED;
    int rc;

    if (argc < 3) {
        return fail("backup", EXIT_USAGE, "see gabion backup --help");
    }
    log_set_level(LOG_WARN);
    query.seeds = (const char *const *)argv + 2;
    query.n_seeds = (size_t)argc - 2;
    rc = cluster_client_new(*argv[1] != '\0' ? argv[1] : NULL, &rpc, &msg);
    if (rc == 0) {
        rc = cluster_client_get_map(rpc, &query, &map, &msg);
    }
    if (rc == 0) {
        status = take(rpc, map, argv[0]);
    } else {
        (void)fail("backup", status,
                   msg.text[0] != '\0' ? msg.text : err_text(rc));
    }
    cluster_map_unref(map);
    rpc_client_free(rpc);
    return status;
}

/* ------------------------------------------------------------------ restore */

/* clang-format off */
static const char restore_usage[] =
    "gabion restore --config FILE BACKUP [--keep TIME]\n"
    "\n"
    "Go on with a backup of the metadata (gabion backup) when the metadata of all\n"
    "nodes is lost, and their blocks are not:\n"
    "\n"
    "  1. Stop all nodes.\n"
    "  2. On each node move the directory meta away, if there is one, out of the\n"
    "     directory that `data` in its storaged.conf names.\n"
    "  3. On one node, any, run\n"
    "         gabion restore --config storaged.conf BACKUP\n"
    "     It needs room for all metadata. Its files are to belong to the user that\n"
    "     the node runs as: run it as that one, or chown them.\n"
    "  4. Start all nodes. The others get their metadata from this one.\n"
    "  5. gabion fsck tells which files are not whole.\n"
    "\n"
    "All names and attributes are those of the backup. So are the bytes of files that\n"
    "have not changed since. What was deleted or overwritten after the backup may be\n"
    "gone from the nodes, and is reported by gabion fsck; what was written after it\n"
    "has no name any more. Its blocks are kept for TIME, in case that a newer backup\n"
    "is found, and then deleted. If they are many, the deletion needs your consent:\n"
    "see --allow-deletion in gabion scrub --help.\n"
    "\n"
    "Options:\n"
    "  --config FILE  storaged.conf of the node\n"
    "  --keep TIME    how long blocks are kept that the backup does not know, such as\n"
    "                 12h; " KEEP_DEFAULT " by default\n"
    "  --help         this text\n"
    "\n"
    "Exit status: 0 done; 2 it cannot be done, as when the node runs or has metadata,\n"
    "nothing has been changed then; 3 wrong usage.\n";
/* clang-format on */

/* What the command line says; all borrowed. */
struct restore_words {
    const char *config;
    const char *backup;
    const char *keep;
};

static int parse(int argc, char *const *argv, struct restore_words *ret_words)
{
    *ret_words = (struct restore_words){ .keep = KEEP_DEFAULT };
    for (int i = 0; i < argc; i++) {
        const char *config = config_option_value(argc, argv, &i, "--config");
        const char *keep = config == NULL
                               ? config_option_value(argc, argv, &i, "--keep")
                               : NULL;

        if (config != NULL) {
            ret_words->config = config;
        } else if (keep != NULL) {
            ret_words->keep = keep;
        } else if (argv[i][0] != '-' && ret_words->backup == NULL) {
            ret_words->backup = argv[i];
        } else {
            return -EINVAL;
        }
    }
    return ret_words->config != NULL && ret_words->backup != NULL ? 0 : -EINVAL;
}

/* The node must not run: its superblock is held meanwhile. */
static int restore_node(const struct daemon_options *options,
                        const struct cluster_map *map,
                        struct restore *restore,
                        int64_t *ret_taken_ns,
                        struct errmsg *msg)
{
    struct superblock *superblock = NULL;
    int rc =
        superblock_open(options->data, map->id, options->id, &superblock, msg);

    if (rc == 0) {
        restore->data = options->data;
        restore->cluster = map->id;
        restore->node = options->id;
        restore->incarnation = superblock_incarnation(superblock);
        rc = restore_run(restore, ret_taken_ns, msg);
    }
    superblock_close(superblock);
    return rc;
}

static int run(const char *config, struct restore *restore)
{
    struct daemon_options options;
    struct cluster_map *map = NULL;
    struct errmsg msg = { "" };
    int64_t taken_ns = 0;
    char taken[32];
    int rc = daemon_options_read(config, &options, &msg);

    if (rc == 0) {
        rc = cluster_map_load(options.cluster, &map, &msg);
    }
    if (rc == 0) {
        rc = restore_node(&options, map, restore, &taken_ns, &msg);
    }
    cluster_map_unref(map);
    daemon_options_clear(&options);
    if (rc != 0) {
        return fail("restore", EXIT_FAILED,
                    msg.text[0] != '\0' ? msg.text : err_text(rc));
    }
    print_time(taken_ns, taken);
    (void)printf("the metadata is that of %s: now start all nodes\n", taken);
    return EXIT_DONE;
}

int restore_main(int argc, char *const *argv)
{
    struct restore_words words;
    struct restore restore = { .backup = NULL };

    for (int i = 0; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0) {
            (void)fputs(restore_usage, stdout);
            return EXIT_DONE;
        }
    }
    log_set_level(LOG_WARN);
    if (parse(argc, argv, &words) != 0) {
        return fail("restore", EXIT_USAGE,
                    "give --config FILE and a backup: see gabion restore "
                    "--help");
    }
    if (config_parse_duration(words.keep, &restore.keep_ms) != 0) {
        return fail("restore", EXIT_USAGE, "--keep needs a time such as 12h");
    }
    restore.backup = words.backup;
    return run(words.config, &restore);
}
