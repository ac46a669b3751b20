/* The command line and configuration of gabion-fusefs.
 *
 *     gabion-fusefs SOURCE MOUNTPOINT [-o OPTION[,OPTION...]] [-f] [-d]
 *
 * SOURCE is HOST[:PORT][,HOST[:PORT]...]:/[SUBDIR]: any nodes of the cluster,
 * and the directory of the filesystem to mount. The options of mount(8) are
 * understood, so that a line in /etc/fstab works; defaults of Gabion's own are
 * taken from the section [client] of a configuration file. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "common/err.h"
#include "common/log.h"

#include "client/api/client_config.h"

#define OPTIONS_DEFAULT_CONF "/etc/gabion/client.conf"

enum option_mode {
    OPTION_AUTO,
    OPTION_YES,
    OPTION_NO,
};

struct options {
    struct client_config client; /* without the source; owns its strings */

    const char *directory; /* borrowed: see options_parse_in() */
    char *source;          /* owned: as given, shown by findmnt(8) */
    char **seeds;          /* owned: addresses, "host:port" */
    size_t n_seeds;
    char *subdir;      /* owned: "" or path components joined by '/', without a
                          '/' at either end */
    char *mountpoint;  /* owned: as given */
    char *conf;        /* owned: the configuration file, or NULL */
    char *log_file;    /* owned: where messages go, or NULL */
    char *pid_file;    /* owned: where the process id goes, or NULL */
    char *metrics;     /* owned: address to serve metrics on, or NULL */
    char *mount_flags; /* owned: options for the kernel, comma-separated; may
                          be "" */
    char *list;        /* owned: all -o, joined by commas; or NULL */
    char *description; /* owned: see option_list_describe() */

    int64_t retry_ms; /* how long to retry mounting; INT64_MAX: no limit */
    bool express;
    bool delay_suspend;
    enum log_level log_level;
    enum option_mode syncfs; /* OPTION_YES: even as a mount of type fuseblk */
    enum option_mode allow_idmap; /* see fusefs/options/idmap.h */

    bool refuses_identity; /* identity=none */
    bool foreground;       /* -f */
    bool allow_other;      /* other users may access the mount */
    bool nonempty;         /* hide its entries without a warning */
    bool stable_device;
    bool btime;
    bool auto_unmount;
    bool inotify;
    bool nosharecache;
    bool nosymfollow;
    bool names_hard; /* client.hard is not merely the default */
    bool fake;       /* check everything, mount nothing (mount -f) */
    bool sloppy;     /* ignore unknown options (mount -s) */
    bool remount;    /* change the flags of an existing mount */
    bool wants_help;
    bool wants_version;
};

/* Apply $GABION_MOUNT_DEFAULTS, then the configuration file, and then the
 * arguments, so that these take precedence. argv[0] decides whether -f has its
 * mount(8) meaning. `*options` is always set; release it with options_clear().
 * Errors: -EINVAL  described in `msg`
 *         -ENOENT, -EACCES ...  the file named by conf= cannot be read
 *         -ENOMEM */
MUST_CHECK int options_parse(struct options *options,
                             int argc,
                             char *const *argv,
                             struct errmsg *msg);

/* As options_parse(), with relative paths below `directory`, and with the file
 * `conf_copy` in place of the configuration file. Both may be NULL. */
MUST_CHECK int options_parse_in(struct options *options,
                                const char *directory,
                                const char *conf_copy,
                                int argc,
                                char *const *argv,
                                struct errmsg *msg);
void options_clear(struct options *options);

/* The canonical path of the default identity, owned by the caller. NULL if the
 * options name an identity or refuse it, or if the file is not readable. */
char *options_find_default_identity(const struct options *options);

/* Use that file, unless the options name an identity or refuse it.
 * Errors: -ENOMEM */
MUST_CHECK int options_set_default_identity(struct options *options,
                                            const char *path);

/* The configuration file. The default one need not exist. */
const char *options_conf_path(const struct options *options);

/* The settings of the client library. They borrow the strings of `options`. */
struct client_config options_client_config(const struct options *options);

/* Print the text of --help, which mount.gabion(8) includes. */
void options_print_usage(FILE *file);
