#include "transfer/extract/cluster_target.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "common/random.h"
#include "common/text/path.h"

#include "client/api/fs_whole.h"
#include "transfer/diff/diff.h"

static int next_record(void *extraction, struct stream_record *ret_record)
{
    return extract_next(extraction, ret_record);
}

static int describe(const struct tree_path *path, int rc, struct errmsg *msg)
{
    if (rc != 0) {
        errmsg_set(msg, "cannot create %s: %s", path->path,
                   diff_error_text(rc));
    }
    return rc;
}

static int check_empty(const struct extraction *extraction,
                       const struct tree_path *path,
                       struct client *client)
{
    struct fs_attr attr;
    int rc =
        describe(path, fs_getattr(client, path->ino, &attr), extraction->msg);

    return rc == 0 && (extraction->is_file || !S_ISDIR(path->type) ||
                       attr.stat.st_size > 0)
               ? extract_refuse_existing(path->path, extraction->msg)
               : rc;
}

static int make_temporary(const struct tree_path *path,
                          const char *name,
                          struct receive_config *config)
{
    const struct fs_properties properties = { .mode = 0700 };
    struct fs_info info = { 0 };
    int rc = -ENOENT;

    if (strchr(path->path + path->directory_length + 1, '/') == nullptr) {
        rc = fs_whole_mkdir(config->client,
                            (struct fs_name){ path->directory, name },
                            &properties, nullptr, &info);
    }
    config->root = info.ino;
    return rc;
}

static int publish(const struct extraction *extraction,
                   const struct tree_path *path,
                   const char *name,
                   const struct receive_config *config)
{
    const struct fs_caller caller = { .client = config->client };
    bool is_file = extraction->is_file;
    int rc = fs_rename(&caller, is_file ? config->root : path->directory,
                       is_file ? MERGED_FILE_NAME : name, path->directory,
                       path_last_name(path->path), RENAME_NOREPLACE);

    return rc == 0 && is_file ? fs_rmdir(config->client, path->directory, name)
                              : rc;
}

int cluster_target_write(struct extraction *extraction,
                         const struct tree_path *path,
                         struct receive_config config,
                         struct receive_totals *ret_totals)
{
    const struct receive_feed feed = { .plan = &extraction->plan,
                                       .next = next_record,
                                       .context = extraction,
                                       .is_encrypted =
                                           extraction->is_encrypted };
    struct errmsg *msg = extraction->msg;
    char temporary[PATH_MAX + 40];
    const char *name = temporary + path->directory_length + 1;
    int rc;

    (void)snprintf(temporary, sizeof temporary,
                   "%.*s/" EXTRACT_TEMPORARY "%016" PRIx64,
                   (int)path->directory_length, path->path, random_id());
    config.root = path->ino;
    config.progress = nullptr; /* the extraction shows it */
    rc = path->ino != 0
             ? check_empty(extraction, path, config.client)
             : describe(path, make_temporary(path, name, &config), msg);
    if (rc != 0) {
        return rc;
    }
    rc = receive_records(&config, &feed, ret_totals, msg);
    if (rc == 0 && path->ino == 0) {
        rc = describe(path, publish(extraction, path, name, &config), msg);
    }
    if (rc != 0 && (path->ino != 0 ||
                    fs_rmdir(config.client, path->directory, name) != 0)) {
        extract_note_remains(path->ino != 0 ? path->path : temporary, msg);
    }
    return rc;
}
