#include "ctl/status/accounts_print.h"

#include <sys/param.h>

#include "cluster/health/space_status.h"
#include "cluster/map/cluster_space.h"
#include "common/text/size_text.h"

/* Freeing less than this fraction of the stored bytes, or of one full disk,
 * does not help. */
constexpr unsigned HELPFUL_DIVISOR = 50;

static const struct line {
    const char *key; /* in JSON */
    const char *name;
    const char *remedy; /* how or when it is freed; NULL: it is not */
    const char *advice; /* for a full cluster; NULL: none */
} lines[ACCOUNTS_ON_DISK] = {
    [ACCOUNT_DATA] = { "data", "live data", nullptr, nullptr },
    [ACCOUNT_PARITY] = { "parity", "its parity", nullptr, nullptr },
    [ACCOUNT_NARROW] = { "narrow", "extra of narrow codes",
                         "automatically, once all nodes are up",
                         "let the narrow data be converted" },
    [ACCOUNT_METADATA] = { "metadata", "metadata", nullptr, nullptr },
    [ACCOUNT_SNAPSHOTS] = { "snapshots", "only in snapshots",
                            "by gabion snapshot delete", "delete snapshots" },
    [ACCOUNT_TRASH] = { "trash", "only in the trash",
                        "when it expires, or by gabion trash empty",
                        "empty the trash" },
    [ACCOUNT_BACKUP] = { "backup", "only held by a backup",
                         "by the next one, or gabion backup --release",
                         "run gabion backup --release" },
    [ACCOUNT_SEVERAL] = { "snapshots_and_trash", "in several of those three",
                          "only by all of their remedies together",
                          "delete snapshots, empty the trash and release the "
                          "backup" },
    [ACCOUNT_REMOVED] = { "removed", "removed files",
                          "when they are closed, and no backup holds them",
                          "close the files that are removed" },
    [ACCOUNT_DEAD] = { "dead", "dead bytes",
                       "automatically, and sooner if space is short",
                       "wait until dead bytes are freed" },
};

/* `remedy` is NULL if there is nothing to free. */
typedef void line_cb(uint64_t size,
                     const char *name,
                     const char *remedy,
                     void *context);

static void list_lines(const struct space_accounts *accounts,
                       line_cb *report,
                       void *context)
{
    for (size_t i = 0; i < ACCOUNTS_ON_DISK; i++) {
        report(accounts->sizes[i], lines[i].name,
               accounts->sizes[i] > 0 ? lines[i].remedy : nullptr, context);
    }
    report(accounts->total, "in all", nullptr, context);
    report(accounts->preallocated, "preallocated, in addition",
           accounts->preallocated > 0
               ? "by truncating or deleting those files, also from the trash"
               : nullptr,
           context);
}

static void print_line(uint64_t size,
                       const char *name,
                       const char *remedy,
                       void *file)
{
    (void)fprintf(file, "%10s  ", size_text(size).text);
    if (remedy != nullptr) {
        (void)fprintf(file, "%-26s  freed %s\n", name, remedy);
    } else {
        (void)fprintf(file, "%s\n", name);
    }
}

void accounts_print(const struct space_accounts *accounts, FILE *file)
{
    (void)fprintf(file, "\nOn the disks%s:\n",
                  accounts->is_estimate ? " (estimated)" : "");
    list_lines(accounts, print_line, file);
}

static void append_line(uint64_t size,
                        const char *name,
                        const char *remedy,
                        void *array)
{
    json_append(array, json_pack("{s:s, s:o, s:s?}", "name", name, "bytes",
                                 json_uint(size), "remedy", remedy));
}

json_t *accounts_lines_json(const struct space_accounts *accounts)
{
    json_t *array = json_array();

    list_lines(accounts, append_line, &array);
    return array;
}

void accounts_put(const struct space_accounts *accounts, json_t **object)
{
    json_t *sizes = json_object();

    for (size_t i = 0; i < ACCOUNTS_ON_DISK; i++) {
        json_put(&sizes, lines[i].key, json_uint(accounts->sizes[i]));
    }
    json_put(&sizes, "total", json_uint(accounts->total));
    json_put(&sizes, "preallocated", json_uint(accounts->preallocated));
    json_put(&sizes, "is_estimate", json_boolean(accounts->is_estimate));
    json_put(object, "accounts", sizes);
}

static uint64_t least_helpful(const struct cluster_status *status)
{
    uint64_t size = status->accounts->total;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct node_status *node = &status->nodes[i];

        if (node->up && node->available < CLUSTER_SPACE_FULL_BYTES) {
            size = MAX(size, node->total);
        }
    }
    return size / HELPFUL_DIVISOR + 1;
}

static void add_advice(struct errmsg *text, const char *advice, uint64_t size)
{
    const struct errmsg before = *text;

    errmsg_set(text, "%s%s (%s), ", before.text, advice, size_text(size).text);
}

/* The most that is neither free nor a node's on a full disk, if that is over
 * half of it. */
static uint64_t find_foreign_size(const struct cluster_status *status)
{
    uint64_t most = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct node_status *full = &status->nodes[i];
        uint64_t size = full->total;

        if (!full->up || full->available >= CLUSTER_SPACE_FULL_BYTES) {
            continue;
        }
        for (size_t j = 0; j < status->map->n_nodes; j++) {
            if (j == i || status->nodes[j].filesystem == full->filesystem) {
                size -= MIN(size, status->nodes[j].used);
            }
        }
        size -= MIN(size, status->accounts->preallocated +
                              status->accounts->sizes[ACCOUNT_METADATA]);
        most = size > full->total / 2 ? MAX(most, size) : most;
    }
    return most;
}

struct errmsg accounts_advise(const struct cluster_status *status)
{
    const struct space_accounts *accounts = status->accounts;
    struct errmsg list = { "" };
    struct errmsg text = { "see gabion df, or add disks" };
    uint64_t foreign;
    uint64_t least;

    /* Only then do all views of the status have the accounts. */
    if (accounts == nullptr || !status_space_get(status).data.lacks_space) {
        return text;
    }
    foreign = find_foreign_size(status);
    if (foreign > 0) {
        add_advice(&list, "remove what other programs keep on the full disks",
                   foreign);
    }
    least = least_helpful(status);
    for (size_t i = 0; i < ACCOUNTS_ON_DISK; i++) {
        if (lines[i].advice != nullptr && accounts->sizes[i] >= least) {
            add_advice(&list, lines[i].advice, accounts->sizes[i]);
        }
    }
    if (accounts->preallocated >= least) {
        errmsg_set(&text, "truncate preallocated files%s",
                   accounts->has_trash ? " and empty the trash" : "");
        add_advice(&list, text.text, accounts->preallocated);
    }
    if (accounts->sizes[ACCOUNT_DELETABLE] >= least) {
        errmsg_set(&text, "delete files%s%s",
                   accounts->has_trash ? " and empty the trash" : "",
                   accounts->backup_ms > 0 ? " and release the backup" : "");
        add_advice(&list, text.text, accounts->sizes[ACCOUNT_DELETABLE]);
    } else if (accounts->sizes[ACCOUNT_DATA] >= least) {
        add_advice(&list, "delete snapshots and then their files",
                   accounts->sizes[ACCOUNT_DATA] +
                       accounts->sizes[ACCOUNT_PARITY]);
    }
    errmsg_set(&text, "%s%s", list.text,
               list.text[0] != '\0'
                   ? "or add disks"
                   : "add disks, or remove what other programs keep on them");
    return text;
}
