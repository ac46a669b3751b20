#include "cli/node_files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/map/cluster_map.h"
#include "common/array.h"
#include "common/config/setting.h"
#include "common/config/text_file.h"
#include "common/fd_io.h"
#include "common/local_dir.h"
#include "common/memory/arena.h"
#include "common/rpc_address.h"

#define SERVICE_USER "gabion"
#define CONF_PREFIX  "storaged-"

int node_files_path(const char *dir,
                    const char *name,
                    char *path,
                    struct errmsg *msg)
{
    if (snprintf(path, NODE_FILES_PATH_SIZE, "%s/%s", dir, name) >=
        (int)NODE_FILES_PATH_SIZE) {
        errmsg_set(msg, "%s: the path is too long", dir);
        return -ENAMETOOLONG;
    }
    return 0;
}

int node_files_put(const char *path, const char *text, struct errmsg *msg)
{
    int rc = fd_replace_file(AT_FDCWD, path, text, strlen(text));

    if (rc != 0) {
        errmsg_set(msg, "cannot write %s: %s", path, err_text(rc));
    }
    return rc;
}

int node_files_chown(const char *path, struct errmsg *msg)
{
    const struct passwd *user =
        /* cppcheck-suppress getpwnamCalled */
        /* NOLINTNEXTLINE: one thread */
        geteuid() == 0 ? getpwnam(SERVICE_USER) : nullptr;

    if (user != nullptr && chown(path, user->pw_uid, (gid_t)-1) != 0) {
        int rc = -errno;

        errmsg_set(msg, "cannot change the owner of %s to " SERVICE_USER ": %s",
                   path, err_text(rc));
        return rc;
    }
    return 0;
}

int node_files_identity(const char *dir,
                        uint32_t node,
                        char *path,
                        struct errmsg *msg)
{
    char name[32];

    (void)snprintf(name, sizeof name, "node-%" PRIu32 ".pem", node);
    return node_files_path(dir, name, path, msg);
}

int node_files_put_identity(const char *dir,
                            uint32_t node,
                            const struct key_request *key,
                            const char *certificates,
                            struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    int rc = node_files_identity(dir, node, path, msg);

    if (rc == 0) {
        rc = key_request_save(key, certificates, path, msg);
    }
    return rc == 0 ? node_files_chown(path, msg) : rc;
}

/* ------------------------------------------------------------------ writing */

static int conf_path(const char *dir,
                     uint32_t node,
                     char *path,
                     struct errmsg *msg)
{
    char name[32];

    (void)snprintf(name, sizeof name, CONF_PREFIX "%" PRIu32 ".conf", node);
    return node_files_path(dir, name, path, msg);
}

/* The new text of a file. */
struct draft {
    FILE *file; /* owned: writes to `text` */
    char *text; /* owned */
    size_t size;
};

/* Close the draft and, if `rc` is 0, replace the file `path` with it. */
static int finish_draft(struct draft *draft,
                        int rc,
                        const char *path,
                        struct errmsg *msg)
{
    if (fclose(draft->file) != 0 && rc == 0) {
        rc = -ENOMEM;
    }
    if (rc == 0) {
        rc = node_files_put(path, draft->text, msg);
    }
    free(draft->text);
    return rc;
}

static void print_conf(FILE *file,
                       const char *dir,
                       const struct node_files_conf *conf)
{
    (void)fprintf(file, "[node]\nid = %" PRIu32 "\n", conf->id);
    if (conf->data != nullptr) {
        (void)fprintf(file, "data = %s\n", conf->data);
    } else {
        (void)fprintf(file, "data = " NODE_FILES_DATA "/%" PRIu32 "\n",
                      conf->id);
    }
    if (conf->metadata != nullptr) {
        (void)fprintf(file, "metadata = %s\n", conf->metadata);
    }
    (void)fprintf(file,
                  "cluster = %s/cluster.conf\n"
                  "identity = %s/node-%" PRIu32 ".pem\n",
                  dir, dir, conf->id);
}

int node_files_put_conf(const char *dir,
                        const struct node_files_conf *conf,
                        struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    char keys[NODE_FILES_PATH_SIZE];
    struct draft draft = { 0 };
    int rc = node_files_path(dir, NODE_FILES_KEYS, keys, msg);

    if (rc == 0) {
        rc = conf_path(dir, conf->id, path, msg);
    }
    if (rc != 0 || access(path, F_OK) == 0) {
        return rc;
    }
    draft.file = open_memstream(&draft.text, &draft.size);
    if (draft.file == nullptr) {
        return -ENOMEM;
    }
    print_conf(draft.file, dir, conf);
    if (conf->has_authority) {
        (void)fprintf(draft.file, "authority = %s/authority.pem\n", dir);
    }
    if (access(keys, F_OK) == 0) {
        (void)fprintf(draft.file, "keys = %s\n", keys);
    }
    return finish_draft(&draft, 0, path, msg);
}

/* ------------------------------------------------------------------ editing */

/* A change of the lines of a file. Any member may be left out. */
struct edit {
    const char *key;
    /* Returns the value that replaces `old` in a line with `key`, or NULL to
     * remove the line. */
    const char *(*change)(struct edit *edit, const char *old);
    const char *value;  /* for `change` */
    uint64_t host_key;  /* for change_host() */
    const char *ending; /* appended unless a line has `key` */
    bool is_changed;
    struct arena arena;
};

static void edit_line(struct edit *edit, const char *line, FILE *to)
{
    size_t end = strcspn(line, "=:");
    const char *key = line;
    const char *old = line + end + (line[end] != '\0');
    size_t key_length = config_trim(&key, end);
    size_t old_length = config_trim(&old, strlen(old));
    const char *new;

    if (edit->key == nullptr || key_length != strlen(edit->key) ||
        strncasecmp(key, edit->key, key_length) != 0) {
        (void)fprintf(to, "%s\n", line);
        return;
    }
    old = arena_copy(&edit->arena, old, old_length);
    new = edit->change(edit, old);
    if (new != nullptr) {
        (void)fprintf(to, "%s = %s\n", edit->key, new);
    }
    edit->is_changed |= new == nullptr || strcmp(new, old) != 0;
    edit->ending = nullptr;
}

static int edit_lines(struct edit *edit,
                      const char *path,
                      FILE *to,
                      struct errmsg *msg)
{
    struct text_file from;
    const char *line;
    int rc = text_file_read(path, &from);

    if (rc != 0) {
        errmsg_set(msg, "cannot read %s: %s", path, err_text(rc));
        return rc;
    }
    while ((line = text_file_next_line(&from)) != nullptr) {
        edit_line(edit, line, to);
    }
    if (edit->ending != nullptr) {
        (void)fputs(edit->ending, to);
        edit->is_changed = true;
    }
    text_file_close(&from);
    return 0;
}

/* Write the edited file `from` to `to` if `is_changed`, and release the edit.
 */
static int edit_file(struct edit *edit,
                     const char *from,
                     const char *to,
                     struct errmsg *msg)
{
    struct draft draft = { 0 };
    int rc = -ENOMEM;

    draft.file = open_memstream(&draft.text, &draft.size);
    if (draft.file != nullptr) {
        rc = edit_lines(edit, from, draft.file, msg);
        rc = finish_draft(&draft, rc == 0 && !edit->is_changed ? -EALREADY : rc,
                          to, msg);
    }
    arena_close(&edit->arena);
    return rc == -EALREADY ? 0 : rc;
}

int node_files_copy(const char *from, const char *to, struct errmsg *msg)
{
    return edit_file(&(struct edit){ .is_changed = true }, from, to, msg);
}

static const char *change_value(struct edit *edit, const char *)
{
    return edit->value;
}

int node_files_set(const char *dir,
                   uint32_t node,
                   const char *key,
                   const char *value,
                   struct errmsg *msg)
{
    struct edit edit = { .key = key, .change = change_value, .value = value };
    char path[NODE_FILES_PATH_SIZE];
    int rc = conf_path(dir, node, path, msg);

    if (rc == 0 && value != nullptr) {
        edit.ending = arena_printf(&edit.arena, "%s = %s\n", key, value);
    }
    return rc == 0 ? edit_file(&edit, path, path, msg) : rc;
}

static const char *change_host(struct edit *edit, const char *old)
{
    return rpc_address_host_key(old) == edit->host_key
               ? arena_printf(&edit->arena, "%s:%u", edit->value,
                              rpc_address_port(old))
               : old;
}

int node_files_move_host(const char *dir,
                         const char *address,
                         const char *host,
                         struct errmsg *msg)
{
    struct edit edit = { .key = "address",
                         .change = change_host,
                         .value = host,
                         .host_key = rpc_address_host_key(address) };
    char path[NODE_FILES_PATH_SIZE];
    int rc = node_files_path(dir, "cluster.conf", path, msg);

    return rc == 0 ? edit_file(&edit, path, path, msg) : rc;
}

int node_files_add_node(const char *dir,
                        uint32_t node,
                        const char *address,
                        struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    struct cluster_map *map = nullptr;
    int rc = node_files_path(dir, "cluster.conf", path, msg);

    if (rc == 0) {
        rc = cluster_map_load(path, &map, msg);
    }
    if (rc == 0 && cluster_map_node(map, node) == nullptr) {
        char *added = cluster_map_print_added(map, node, address);

        rc = added != nullptr
                 ? edit_file(&(struct edit){ .ending = added }, path, path, msg)
                 : -ENOMEM;
        free(added);
    }
    cluster_map_unref(map);
    return rc;
}

/* ------------------------------------------------------------------ reading */

static int set_authority(const struct setting_input *input)
{
    struct node_files_conf *conf = input->target;

    conf->has_authority = true;
    return 0;
}

#define SETTING_TARGET struct node_files_conf

static int read_conf(const char *dir,
                     const char *name,
                     struct node_files_conf *ret_conf,
                     struct errmsg *msg)
{
    static const struct setting rows[] = {
        SETTING_TEXT("data", data, setting_set_text, "DIR", setting_required,
                     nullptr),
        SETTING_TEXT("metadata", metadata, setting_set_text, "DIR", nullptr,
                     nullptr),
        SETTING_OTHER("authority", set_authority, "FILE", nullptr, nullptr),
    };
    static const struct setting_table table =
        SETTING_TABLE("node", SETTING_STYLE_KEY, rows);
    static const struct config_format format = { .tables = { &table },
                                                 .ignores_unknown = true };
    char path[NODE_FILES_PATH_SIZE];
    int rc = node_files_path(dir, name, path, msg);

    *ret_conf = (struct node_files_conf){
        .id = (uint32_t)strtoul(name + strlen(CONF_PREFIX), nullptr, 10)
    };
    return rc != 0 ? rc : config_read(path, &format, ret_conf, msg);
}

int node_files_list(const char *dir,
                    struct node_files_list *list,
                    struct errmsg *msg)
{
    LOCAL_NAMES(names, dir, CONF_PREFIX "+([0-9]).conf", versionsort);
    int rc = names.rc == -ENOENT ? 0 : names.rc;

    if (rc != 0) {
        errmsg_set(msg, "cannot read %s: %s", dir, err_text(rc));
    }
    for (size_t i = 0; i < names.n && rc == 0; i++) {
        rc = ARRAY_GROW(&list->confs, list->n);
        if (rc == 0) {
            rc = read_conf(dir, names.entries[i]->d_name,
                           &list->confs[list->n++], msg);
        }
    }
    return rc;
}

void node_files_list_clear(struct node_files_list *list)
{
    for (size_t i = 0; i < list->n; i++) {
        free(list->confs[i].data);
        free(list->confs[i].metadata);
    }
    free(list->confs);
    memset(list, 0, sizeof *list);
}

const struct node_files_conf *node_files_find(
    const struct node_files_list *list,
    uint32_t node)
{
    for (size_t i = 0; i < list->n; i++) {
        if (list->confs[i].id == node) {
            return &list->confs[i];
        }
    }
    return nullptr;
}
