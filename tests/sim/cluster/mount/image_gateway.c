#include "tests/sim/cluster/mount/image_gateway.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/log.h"
#include "tests/sim/cluster/mount/life.h"

#include "client/api/client_load.h"
#include "client/api/fs_whole.h"
#include "client/api/mount_source.h"

/* The settings are those of gateway/backend.c. */
void gateway_main(void *context)
{
    static struct client_load load;
    struct mount *mount = context;
    struct client_config config = {
        .description = { .load = &load,
                         .version = "simulated",
                         .location = mount->name,
                         .is_gateway = true },
        .timeout_ms = mount->options.timeout_ns / MILLISECOND,
        .writeback_ms = mount->options.writeback_ns / MILLISECOND,
        .cache_size = 32 << 20,
        .atime = ATIME_NONE,
        .manages_retention = true,
        .whole_files_only = true,
    };
    struct errmsg msg = { "" };
    char **seeds = nullptr;
    char *subdir = nullptr;
    int rc = mount_source_parse(mounts_source(), &seeds, &config.n_seeds,
                                &subdir, &msg);

    config.seeds = seeds;
    config.subdir = subdir;
    if (rc != 0 ||
        fs_connect(&config, nullptr, &mount->life->client, &msg) != 0) {
        log_error("%s", msg.text);
        _exit(1);
    }
    mount_set_up(mount);
    (void)thread_wait(&process_self()->signalled, NEVER);
    rc = fs_disconnect(mount->life->client);
    mount_source_free_seeds(seeds, config.n_seeds);
    free(subdir);
    process_return(rc != 0);
}

int gateway_resolve(struct client *client,
                    const char *path,
                    struct fs_name *ret_name)
{
    const char *slash = strrchr(path, '/');

    ret_name->name = slash + 1;
    return fs_whole_walk(client, fs_root(client), path + 1,
                         slash > path ? slash - path - 1 : 0,
                         &ret_name->parent);
}

int gateway_do_put(struct client *client, void *argument)
{
    const struct gateway_request *request = argument;
    const struct fs_condition condition = { .kind = request->is_exclusive
                                                        ? FS_IF_ABSENT
                                                        : FS_IF_ANY };
    const struct fs_properties properties = { .mode = 0644 };
    struct fs_draft *draft = nullptr;
    struct fs_name name;
    int rc = gateway_resolve(client, request->path, &name);

    rc = rc != 0 ? rc : fs_draft_new(client, name.parent, &draft);
    if (rc == 0) {
        fs_draft_expect(draft, request->size);
        rc = fs_draft_write(draft, request->data, request->size);
    }
    rc = rc != 0
             ? rc
             : fs_draft_publish(draft, name, condition, &properties, nullptr);
    fs_draft_free(draft);
    return rc == FS_CONDITION_FAILED ? -EEXIST : rc;
}

int gateway_do_get(struct client *client, void *argument)
{
    const struct gateway_request *request = argument;
    const struct fs_info *info;
    struct fs_reader *reader;
    struct fs_name name;
    size_t size;
    int rc = gateway_resolve(client, request->path, &name);

    rc = rc != 0 ? rc : fs_reader_open(client, name, FS_ANY_SPAN, &reader);
    if (rc != 0) {
        return rc;
    }
    info = fs_reader_info(reader);
    size = MIN(request->size, info->size);
    if (S_ISREG(info->mode)) {
        rc = fs_reader_read(reader, 0, request->result, size);
    } else {
        rc = S_ISDIR(info->mode) ? -EISDIR : -EINVAL;
    }
    fs_reader_close(reader);
    return rc != 0 ? rc : (int)size;
}

int gateway_do_remove(struct client *client, void *argument)
{
    const struct gateway_request *request = argument;
    const struct fs_condition any = { .kind = FS_IF_ANY };
    struct fs_name name;
    int rc = gateway_resolve(client, request->path, &name);

    return rc != 0 ? rc : fs_whole_remove(client, name, any, nullptr);
}

int gateway_do_mkdir(struct client *client, void *argument)
{
    const struct gateway_request *request = argument;
    const struct fs_properties properties = { .mode = 0755 };
    struct fs_name name;
    int rc = gateway_resolve(client, request->path, &name);

    return rc != 0
               ? rc
               : fs_whole_mkdir(client, name, &properties, nullptr, nullptr);
}

int gateway_do_rmdir(struct client *client, void *argument)
{
    const struct gateway_request *request = argument;
    struct fs_name name;
    int rc = gateway_resolve(client, request->path, &name);

    return rc != 0 ? rc : fs_whole_rmdir(client, name, nullptr);
}

int gateway_do_stat(struct client *client, void *argument)
{
    const struct gateway_request *request = argument;
    struct fs_info info = { 0 };
    struct fs_name name;
    int rc = gateway_resolve(client, request->path, &name);

    rc = rc != 0 ? rc : fs_whole_lookup(client, name, &info);
    *(struct stat *)request->result = (struct stat){
        .st_mode = info.mode,
        .st_uid = info.uid,
        .st_gid = info.gid,
        .st_size = (off_t)info.size,
        .st_nlink = info.n_links,
        .st_mtim = { info.mtime_ns / SECOND, info.mtime_ns % SECOND },
    };
    fs_info_clear(&info);
    return rc;
}

/* The pages begin small, so that small directories have several too. */
int gateway_do_list(struct client *client, void *argument)
{
    const struct gateway_request *request = argument;
    struct sys_entry **entries = request->result;
    char from[NAME_MAX + 2] = "";
    struct fs_list_query query = { .from = from, .limit = 4 };
    bool is_end = false;
    int n = 0;
    int rc = fs_whole_walk(client, fs_root(client), request->path + 1,
                           strlen(request->path + 1), &query.directory);

    while (rc == 0 && !is_end) {
        struct fs_listing page;

        rc = fs_whole_list(client, &query, &page);
        *entries =
            reallocarray(*entries, n + page.n_entries + 1, sizeof **entries);
        assert(*entries != nullptr);
        for (size_t i = 0; i < page.n_entries; i++) {
            struct sys_entry *entry = &(*entries)[n++];

            *entry = (struct sys_entry){ .type = page.entries[i].info.mode &
                                                 S_IFMT };
            (void)snprintf(entry->name, sizeof entry->name, "%s",
                           page.entries[i].name);
            (void)snprintf(from, sizeof from, "%s\1", page.entries[i].name);
        }
        is_end = page.is_end;
        query.limit = MIN(query.limit * 4, FS_LIST_LIMIT_MAX);
        fs_listing_clear(&page);
    }
    return rc != 0 ? rc : n;
}
