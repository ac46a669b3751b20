#include "ctl/setup/setup_identity.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/mount_entries.h"
#include "cli/node_files.h"
#include "common/config/setting.h"
#include "common/fd_io.h"
#include "common/rpc_address.h"

#include "client/api/mount_source.h"

#define HOSTS_KEY "Cluster: "
constexpr unsigned HOSTS_MAX = 3;
#define DEFAULT_PATH NODE_FILES_DIR "/" MOUNT_SOURCE_IDENTITY

constexpr unsigned FILE_SIZE_MAX = 65536;

/* -------------------------------------------------------------------- hosts */

struct contacts {
    const struct cluster_node *nodes[HOSTS_MAX]; /* borrowed */
    size_t n;
};

static void add_contacts(struct contacts *contacts,
                         const struct cluster_map *map,
                         bool needs_other_host)
{
    for (size_t i = 0; i < map->n_nodes && contacts->n < HOSTS_MAX; i++) {
        const struct cluster_node *node = &map->nodes[i];
        bool is_wanted = true;

        for (size_t j = 0; j < contacts->n && is_wanted; j++) {
            is_wanted = contacts->nodes[j] != node &&
                        (!needs_other_host ||
                         rpc_address_host_key(contacts->nodes[j]->address) !=
                             rpc_address_host_key(node->address));
        }
        if (is_wanted) {
            contacts->nodes[contacts->n++] = node;
        }
    }
}

static void print_hosts(const struct cluster_map *map, FILE *file)
{
    struct contacts contacts = { .n = 0 };

    add_contacts(&contacts, map, true);
    add_contacts(&contacts, map, false);
    assert(contacts.n > 0);
    for (size_t i = 0; i < contacts.n; i++) {
        const char *address = contacts.nodes[i]->address;
        char host[RPC_TARGET_SIZE_MAX];

        rpc_address_host(address, host);
        (void)fprintf(file, "%s%s", i > 0 ? "," : HOSTS_KEY,
                      rpc_address_port(address) == CONFIG_NODE_PORT ? host
                                                                    : address);
    }
    (void)fputc('\n', file);
}

int setup_identity_add_hosts(const char *path,
                             const struct cluster_map *map,
                             struct errmsg *msg)
{
    FILE *file = fopen(path, "ae");
    int rc = file != nullptr ? 0 : -errno;

    if (file != nullptr) {
        print_hosts(map, file);
        rc = fflush(file) == 0 && fsync(fileno(file)) == 0 ? 0 : -errno;
        (void)fclose(file);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot write %s: %s", path, err_text(rc));
    }
    return rc;
}

const char *setup_identity_read_hosts(const char *path, struct arena *arena)
{
    FILE *file = fopen(path, "re");
    const char *hosts = nullptr;
    char line[(size_t)HOSTS_MAX * RPC_TARGET_SIZE_MAX + sizeof HOSTS_KEY];

    while (file != nullptr && hosts == nullptr &&
           fgets(line, sizeof line, file) != nullptr) {
        if (strncmp(line, HOSTS_KEY, strlen(HOSTS_KEY)) == 0) {
            const char *list = line + strlen(HOSTS_KEY);

            hosts = arena_copy(arena, list, strcspn(list, " \r\n"));
        }
    }
    explicit_bzero(line, sizeof line);
    if (file != nullptr) {
        (void)fclose(file);
    }
    return hosts;
}

/* ------------------------------------------------------------- installation */

void setup_identity_protect(const char *path)
{
    char text[FILE_SIZE_MAX] = "";
    struct identity *identity = nullptr;
    struct stat status;
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);

    if (fd < 0) {
        return;
    }
    if (fstat(fd, &status) == 0 && S_ISREG(status.st_mode) &&
        (status.st_mode & S_IRWXO) != 0 &&
        fd_read_all(fd, text, sizeof text - 1) > 0 &&
        identity_parse(text, path, &identity, &(struct errmsg){ "" }) == 0 &&
        fchmod(fd, S_IRUSR | S_IWUSR) == 0) {
        (void)fprintf(stderr,
                      "Note: %s holds a secret, but all users could read it. "
                      "It now has mode 600.\n",
                      path);
    }
    identity_unref(identity);
    explicit_bzero(text, sizeof text);
    (void)close(fd);
}

/* The file's identity if it is of the same client, or else NULL. */
static struct identity *load_same(const struct identity *identity,
                                  const char *path)
{
    const struct role *role = identity_role(identity);
    struct identity *other = nullptr;

    if (identity_load(path, &other, &(struct errmsg){ "" }) == 0 &&
        identity_role(other)->kind == role->kind &&
        identity_role(other)->id == role->id &&
        strcmp(identity_role(other)->name, role->name) == 0 &&
        (role->kind == ROLE_CLIENT || /* its id is random */
         strcmp(identity_authorities(other), identity_authorities(identity)) ==
             0)) {
        return other;
    }
    identity_unref(other);
    return nullptr;
}

/* Whether the file has an identity of the same client of the same cluster. */
static bool is_in(const struct identity *identity, const char *path)
{
    struct identity *other = load_same(identity, path);
    bool is_same = other != nullptr;

    identity_unref(other);
    return is_same;
}

int setup_identity_choose_path(const struct identity *identity,
                               struct arena *arena,
                               const char **ret_path,
                               struct errmsg *msg)
{
    const char *path = arena_printf(arena, NODE_FILES_DIR "/%s.pem",
                                    identity_role(identity)->name);
    struct stat unused;

    assert(identity_role(identity)->kind != ROLE_NODE);
    if (lstat(path, &unused) == 0 && !is_in(identity, path)) {
        errmsg_set(msg,
                   "%s exists, and has another identity or an expired one: "
                   "remove it if no mount needs it, or add a client with "
                   "another name",
                   path);
        return -EEXIST;
    }
    *ret_path = path;
    return 0;
}

/* The draft is readable only by its owner from the start. */
static int write_secret(const char *path, const char *text, size_t size)
{
    char draft[PATH_MAX];
    int fd;
    int rc;

    (void)snprintf(draft, sizeof draft, "%s.XXXXXX", path);
    fd = mkostemp(draft, O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    rc = fd_write_all(fd, text, size);
    if (rc == 0 && (fsync(fd) != 0 || rename(draft, path) != 0)) {
        rc = -errno;
    }
    (void)close(fd);
    if (rc != 0) {
        (void)unlink(draft);
    }
    return rc;
}

static int copy_secret(const char *from, const char *to)
{
    char text[FILE_SIZE_MAX + 1];
    ssize_t n = fd_read_file(from, text, sizeof text);
    int rc = n < 0                ? (int)n
             : n == FILE_SIZE_MAX ? -EFBIG
                                  : write_secret(to, text, (size_t)n);

    explicit_bzero(text, sizeof text);
    return rc;
}

/* An identity in that file takes precedence over the default one. */
static bool is_set_in_conf(void)
{
    struct arena arena = { 0 };
    const char *identity;
    bool is_set =
        mount_entries_read_conf(&arena, &identity) != 0 || identity != nullptr;

    arena_close(&arena);
    return is_set;
}

int setup_identity_install(const struct identity *identity,
                           const char *from,
                           const char *path,
                           bool *ret_is_default,
                           struct errmsg *msg)
{
    struct identity *installed = load_same(identity, path);
    int rc = mkdir(NODE_FILES_DIR, 0755) == 0 || errno == EEXIST ? 0 : -errno;

    if (rc == 0 && (installed == nullptr || identity_issued_s(installed) <
                                                identity_issued_s(identity))) {
        rc = copy_secret(from, path);
    }
    identity_unref(installed);
    if (rc == 0 && symlink(strrchr(path, '/') + 1, DEFAULT_PATH) != 0 &&
        errno != EEXIST) {
        rc = -errno;
    }
    rc = rc != 0 ? rc : fd_sync_parent(path);
    if (rc != 0) {
        errmsg_set(msg, "cannot install %s: %s", path, err_text(rc));
    }
    *ret_is_default = is_in(identity, DEFAULT_PATH) && !is_set_in_conf();
    return rc;
}
