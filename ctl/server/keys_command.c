/* `gabion keys`: the recovery key of `gabion server`. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/command_list.h"
#include "cli/local_cluster.h"
#include "common/crypto/digest.h"
#include "ctl/host/host_control.h"
#include "ctl/server/key_store.h"
#include "ctl/server/server_files.h"

/* clang-format off */
static const char help[] =
    "gabion keys show\n"
    "gabion keys confirm\n"
    "gabion keys export DIR DISK... [--recovery-key FILE]\n"
    "\n"
    "Keep the keys of gabion server off its data disks. If the system disk is lost,\n"
    "any two data disks recover them, and so does one with the recovery key.\n"
    "\n"
    "Commands:\n"
    "  show     print the recovery key of the running server. Save it on paper or\n"
    "           on another machine\n"
    "  confirm  read your saved copy from standard input, and take the keys off the\n"
    "           disks. A server needs this if it may be left with one disk, or runs\n"
    "           in a container\n"
    "  export   write data.key, authority.pem and admin.pem to DIR, without a server\n"
    "\n"
    "Options:\n"
    "  --recovery-key FILE\n"
    "           export: the recovery key, if there is only one disk\n"
    "\n"
    "Exit status: 0 success; 1 failure; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion keys show >/mnt/usb/recovery.key\n"
    "  gabion keys confirm </mnt/usb/recovery.key\n"
    "  gabion keys export /run/keys /srv/disk1 /srv/disk2\n";
/* clang-format on */

/* Errors: -EKEYREJECTED */
static int check_copy(const struct cipher_key *key, struct errmsg *msg)
{
    struct cipher_key copy;
    char line[256];
    bool is_read;

    if (isatty(STDIN_FILENO)) {
        (void)fputs("Recovery key, from your saved copy: ", stderr);
        is_read = fgets(line, sizeof line, stdin) != nullptr;
    } else {
        line[fread(line, 1, sizeof line - 1, stdin)] = '\0';
        is_read = true;
    }
    if (!is_read || key_store_parse_recovery(line, &copy) != 0 ||
        !digest_is_equal(&copy, key, sizeof copy)) {
        errmsg_set(msg, "this is not the recovery key: save what 'gabion keys "
                        "show' prints, and enter that");
        return -EKEYREJECTED;
    }
    return 0;
}

static int confirm(const struct tree_call *call,
                   const char *dir,
                   const struct cipher_key *key,
                   struct errmsg *msg)
{
    int rc = check_copy(key, msg);

    if (rc == 0) {
        rc = host_control_call(
            dir, &(struct host_request){ .change = HOST_CONFIRM_KEY }, msg);
    }
    if (rc == 0) {
        (void)fprintf(call->file, "%s\n", msg->text);
    }
    return rc;
}

static int run_on_server(const struct tree_call *call, struct errmsg *msg)
{
    struct arena arena = { 0 };
    const struct local_server *server =
        local_cluster_find_server(nullptr, &arena);
    struct cipher_key key;
    int rc = -ENOENT;

    if (server == nullptr) {
        errmsg_set(msg, "no gabion server of this user is running");
    } else if (key_store_read_recovery(
                   arena_printf(&arena, "%s/" KEY_STORE_RECOVERY, server->dir),
                   &key) != 0) {
        errmsg_set(msg, "the server has no recovery key: it needs none with "
                        "--dir, and otherwise makes one at its next start");
    } else if (tree_call_is(call, "confirm")) {
        rc = confirm(call, server->dir, &key, msg);
    } else {
        (void)fputs(key_store_print_recovery(&key, &arena), call->file);
        rc = 0;
    }
    arena_close(&arena);
    return rc;
}

static int run_export(const struct tree_call *call, struct errmsg *msg)
{
    struct key_store store = { .dir = call->operands[0],
                               .n = call->n_operands - 1,
                               .offered =
                                   tree_call_option(call, "recovery-key"),
                               .is_idle = true,
                               .is_export = true };
    const char **configs = ARENA_NEW(&store.arena, const char *, store.n);
    int rc;

    for (size_t i = 0; i < store.n; i++) {
        configs[i] =
            key_store_path(&store, call->operands[i + 1], SERVER_CONFIG);
    }
    store.configs = configs;
    (void)umask(S_IRWXG | S_IRWXO);
    rc = server_files_make_dir(store.dir, msg);
    if (rc == 0) {
        rc = key_store_unlock(&store, msg);
    }
    if (rc == 0) {
        rc = key_store_gather(&store, msg);
    }
    arena_close(&store.arena);
    return rc;
}

static const struct tree_command subcommands[] = {
    { "show", .run = run_on_server },
    { "confirm", .run = run_on_server },
    { "export", .required = { "a directory for the keys", "a disk" },
      .n_optional = TREE_ANY_NUMBER, .options = { "recovery-key=" },
      .run = run_export },
    { 0 },
};

const struct tree_group keys_group = {
    .name = "keys",
    .summary = "save the recovery key of gabion server, or recover its keys",
    .help = help,
    .flags =
        TREE_LOCAL | TREE_NO_CLUSTER_OPTIONS | TREE_NO_JSON | TREE_PRECHECKED,
    .subcommands = subcommands,
};
