/* gabion-csi: the driver for the Container Storage Interface. */
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/command_line.h"
#include "common/log.h"
#include "common/thread/signal_set.h"

#include "csi/server.h"
#include "csi/store/remover.h"

constexpr int EXIT_USAGE = 3;
constexpr int NAME_LENGTH_MAX = 63;
constexpr int NODE_LENGTH_MAX = 256;

/* clang-format off */
static const char help[] =
    "usage: gabion-csi --directory DIR [--controller] [--node NAME] [OPTIONS]\n"
    "\n"
    "Provide volumes to Kubernetes, as directories below DIR on a Gabion mount.\n"
    "\n"
    "Options:\n"
    "  --directory DIR     the driver's directory; it may be mounted later\n"
    "  --controller        serve the Controller service. It runs gabion from PATH,\n"
    "                      with the administrator's identity in $GABION_IDENTITY\n"
    "  --node NAME         serve the Node service, for the node of this name\n"
    "  --endpoint ADDRESS  listen on unix:///PATH (default: $CSI_ENDPOINT)\n"
    "  --register SOCKET   register with the kubelet through this socket in its\n"
    "                      directory plugins_registry. The kubelet must reach the\n"
    "                      endpoint by the same path as the driver\n"
    "  --name NAME         the driver's name (default: csi.gabion)\n"
    "  --prepare           only create the mount point DIR, in a private parent\n"
    "  --help, --version\n"
    "\n"
    "Exit status: 0 ended by a signal; 1 failure; 3 usage error.\n";
/* clang-format on */

struct options {
    struct driver driver;
    const char *endpoint;
    const char *registration;
    bool is_controller, prepares, shows_version;
};

static int read_options(int argc,
                        char **argv,
                        struct options *options,
                        struct errmsg *msg)
{
    static const struct option list[] = {
        { "directory", required_argument, nullptr, 'd' },
        { "controller", no_argument, nullptr, 'c' },
        { "node", required_argument, nullptr, 'n' },
        { "endpoint", required_argument, nullptr, 'e' },
        { "register", required_argument, nullptr, 'r' },
        { "name", required_argument, nullptr, 'N' },
        { "prepare", no_argument, nullptr, 'p' },
        { "version", no_argument, nullptr, 'v' },
        { 0 },
    };
    const char **const texts[128] = {
        ['d'] = &options->driver.directory, ['n'] = &options->driver.node,
        ['e'] = &options->endpoint,         ['r'] = &options->registration,
        ['N'] = &options->driver.name,
    };
    struct command_line line;
    int letter;

    command_line_init(&line, argc, argv, "", list);
    while ((letter = command_line_next(&line, msg)) > COMMAND_LINE_OPERAND) {
        if (texts[letter] != nullptr) {
            *texts[letter] = line.value;
        }
        options->is_controller |= letter == 'c';
        options->prepares |= letter == 'p';
        options->shows_version |= letter == 'v';
    }
    if (letter == COMMAND_LINE_OPERAND) {
        errmsg_set(msg, "unexpected operand '%s'", line.value);
    }
    return letter == 0 ? 0 : -EINVAL;
}

static bool is_driver_name(const char *name)
{
    size_t n = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789.-");

    return n > 0 && n <= NAME_LENGTH_MAX && name[n] == '\0' &&
           strchr(".-", name[0]) == nullptr &&
           strchr(".-", name[n - 1]) == nullptr;
}

/* Returns what is wrong, or NULL. */
static const char *check_options(const struct options *options)
{
    const struct driver *driver = &options->driver;

    if (driver->directory == nullptr || driver->directory[0] != '/') {
        return "--directory needs an absolute path";
    }
    if (options->prepares) {
        return nullptr;
    }
    if (!options->is_controller && driver->node == nullptr) {
        return "give --controller, --node or both";
    }
    if (driver->node != nullptr &&
        (driver->node[0] == '\0' || strlen(driver->node) > NODE_LENGTH_MAX)) {
        return "--node needs a name of 1 to 256 bytes";
    }
    if (options->endpoint == nullptr ||
        strncmp(options->endpoint, "unix:///", strlen("unix:///")) != 0) {
        return "--endpoint or $CSI_ENDPOINT must be unix:///PATH";
    }
    if (options->registration != nullptr &&
        (options->registration[0] != '/' || driver->node == nullptr)) {
        return "--register needs an absolute path, and --node";
    }
    return is_driver_name(driver->name)
               ? nullptr
               : "--name needs a domain name of at most 63 bytes";
}

/* The image has no mkdir(1). A dead mount gives ENOTCONN. */
static int make_directory(const char *path, mode_t mode, struct errmsg *msg)
{
    if (mkdir(path, mode) != 0 && errno != EEXIST && errno != ENOTCONN) {
        errmsg_set(msg, "cannot create %s: %s", path, strerrordesc_np(errno));
        return -EIO;
    }
    return 0;
}

/* Claims are open to all users, so the parent keeps out those of the host. */
static int prepare(const char *directory, struct errmsg *msg)
{
    char copy[PATH_MAX];
    int rc;

    (void)snprintf(copy, sizeof copy, "%s", directory);
    rc = make_directory(dirname(copy), 0700, msg); /* NOLINT: one thread */
    return rc != 0 ? rc : make_directory(directory, 0755, msg);
}

/* Serve until a signal arrives. */
static int run(struct options *options, struct errmsg *msg)
{
    static struct remover remover;
    struct driver *driver = &options->driver;
    const char *path = options->endpoint + strlen("unix://");
    const sigset_t signals = SIGNAL_SET_BLOCKED(SIGINT, SIGTERM);
    int signo;
    int rc;

    (void)signal(SIGPIPE, SIG_IGN);
    (void)umask(066); /* only the owner may connect to the sockets */
    driver->kubelet_endpoint = path;
    driver->remover = options->is_controller ? &remover : nullptr;
    if (driver->remover != nullptr && remover_start(&remover, driver) != 0) {
        errmsg_set(msg, "cannot start threads");
        return -EAGAIN;
    }
    rc = server_start(driver, path,
                      SERVICE_IDENTITY |
                          (options->is_controller ? SERVICE_CONTROLLER : 0) |
                          (driver->node != nullptr ? SERVICE_NODE : 0),
                      msg);
    if (rc == 0 && options->registration != nullptr) {
        rc = server_start(driver, options->registration, SERVICE_REGISTRATION,
                          msg);
    }
    if (rc == 0) {
        log_info("serving endpoint=%s version=" GABION_VERSION, path);
        (void)sigwait(&signals, &signo);
    }
    return rc;
}

int main(int argc, char **argv)
{
    static struct options options = { .driver.name = "csi.gabion" };
    struct errmsg msg = { "" };
    const char *mistake;
    int rc;

    options.endpoint = secure_getenv("CSI_ENDPOINT");
    if (command_line_has_help(argc, argv)) {
        return fputs(help, stdout) < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
    }
    rc = read_options(argc, argv, &options, &msg);
    if (rc == 0 && options.shows_version) {
        return puts("gabion-csi " GABION_VERSION) < 0 ? EXIT_FAILURE
                                                      : EXIT_SUCCESS;
    }
    mistake = rc != 0 ? msg.text : check_options(&options);
    if (mistake != nullptr) {
        (void)fprintf(stderr, "gabion-csi: %s\n", mistake);
        return EXIT_USAGE;
    }
    rc = options.prepares ? prepare(options.driver.directory, &msg)
                          : run(&options, &msg);
    if (rc != 0) {
        (void)fprintf(stderr, "gabion-csi: %s\n", msg.text);
    }
    /* Every call survives a kill, so there is no reason to wait for one. */
    _exit(rc == 0 ? EXIT_SUCCESS : EXIT_FAILURE);
}
