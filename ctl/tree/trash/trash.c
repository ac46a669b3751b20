#include "ctl/tree/trash.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>

#include "cli/admin/trash_view.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cli/output/json.h"
#include "cli/output/type_text.h"
#include "cluster/meta/ino.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/clock.h"
#include "common/terminal/path_print.h"
#include "common/text/path.h"
#include "common/text/size_text.h"

/* clang-format off */
static const char help[] =
    "gabion trash set DIR --keep TIME [--yes] | --off\n"
    "gabion trash list [PATH] [--since AGE] [--before AGE] [--rules]\n"
    "gabion trash restore PATH [--to DEST] [--since AGE] [--before AGE]\n"
    "                          [--inode NUMBER] [--all] [--merge] [--dry-run]\n"
    "gabion trash empty PATH [--before AGE]\n"
    "\n"
    "Keep what is removed or replaced below a directory, and bring it back.\n"
    "\n"
    "restore undoes the latest removal at or below PATH, such as one rm -r, and\n"
    "replaces nothing. If PATH is a file that exists, the old one appears beside it.\n"
    "empty deletes the entries at or below PATH permanently. A shorter period deletes\n"
    "nothing that is in the trash already for another day.\n"
    "\n"
    TREE_PATHS
    "\n"
    "  --keep TIME      how long to keep removed files, such as 7d; 0 exempts DIR\n"
    "                   from the trash of a directory above it\n"
    "  --yes            do not ask before shortening the period\n"
    "  --off            delete the rule of DIR; entries stay until they expire\n"
    "  --since AGE      only what was removed in the last AGE, such as 30m\n"
    "  --before AGE     only what was removed more than AGE ago\n"
    "  --rules          list the directories that have a rule instead\n"
    "  --to DEST        restore PATH as DEST\n"
    "  --inode NUMBER   restore this version of the file, as listed\n"
    "  --all            undo all removals: restore the newest entry of each path\n"
    "  --merge          restore also beside newer files, or into a directory that\n"
    "                   has been created again with other owners\n"
    "  --dry-run        list what would be restored\n"
    JSON_OPTION
    CLUSTER_OPTIONS
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion trash restore /mnt/gabion/home/ann/thesis --dry-run\n";
/* clang-format on */

/* -------------------------------------------------------------------- list */

static int64_t expires_s(const struct trash_item *item)
{
    return item->entry->until_ms != 0
               ? item->entry->until_ms / 1000
               : clock_real_ns() / 1000000000 + item->keep_s;
}

static json_t *item_json(const struct trash_item *item)
{
    const Gabion__Attr *attr = item->entry->attr;

    return json_pack(
        "{so ss so so so sI sI}", "path", json_text(item->path), "type",
        type_text(attr->mode), "size", json_uint(attr->size), "inode",
        json_uint(ino_to_st_ino(attr->ino)), "uid", json_uint(attr->uid),
        "removed_s", (json_int_t)(item->entry->removed_ns / 1000000000),
        "expires_s", (json_int_t)expires_s(item));
}

static void print_item(const struct trash_item *item, bool is_first, FILE *file)
{
    const Gabion__Attr *attr = item->entry->attr;
    const struct size_text size = size_text(attr->size);

    if (is_first) {
        (void)fprintf(file, "%-23s  %-23s  %9s  %16s  path\n", "removed",
                      "expires", "size", "inode");
    }
    (void)fprintf(file, "%-23s  %-23s  %9s  %16" PRIu64 "  ",
                  snapshot_time_text(item->entry->removed_ns / 1000000).text,
                  snapshot_time_text(expires_s(item) * 1000).text,
                  S_ISREG(attr->mode) ? size.text : type_text(attr->mode),
                  ino_to_st_ino(attr->ino));
    path_print(item->path, file);
    (void)fputc('\n', file);
}

static int list_entries(struct trash_view *view, json_t **array)
{
    const struct tree_call *call = view->call;
    size_t n = 0;
    int rc = trash_view_load(view);

    for (size_t i = 0; rc == 0 && i < view->n_items; i++) {
        if (!trash_view_selects(view, &view->items[i])) {
            continue;
        }
        if (call->json) {
            json_append(array, item_json(&view->items[i]));
        } else {
            print_item(&view->items[i], n++ == 0, call->file);
        }
    }
    if (rc == 0 && n == 0 && !call->json) {
        (void)fputs("nothing in the trash matches\n", call->file);
    }
    return rc;
}

static void print_period(uint32_t keep_s, FILE *file)
{
    static const uint32_t units_s[] = { 86400, 3600, 60, 1 };
    size_t i = 0;

    while (keep_s % units_s[i] != 0) {
        i++;
    }
    (void)fprintf(file, "%6" PRIu32 "%c  ", keep_s / units_s[i], "dhms"[i]);
}

static int list_rule(const struct trash_view *view,
                     const Gabion__TrashRule *rule,
                     json_t **array)
{
    const struct tree_call *call = view->call;
    char path[PATH_MAX];
    int rc = tree_path_of(call->rpc, view->client.map, rule->ino, nullptr, path,
                          view->msg);

    if (rc != 0 || !(path_is_within(path, view->top.path) ||
                     path_is_within(view->top.path, path))) {
        return rc == -ENOENT ? 0 : rc;
    }
    if (call->json) {
        json_append(array, json_pack("{so so}", "path", json_text(path),
                                     "keep_s", json_uint(rule->keep_s)));
    } else {
        print_period(rule->keep_s, call->file);
        path_print(path, call->file);
        (void)fputc('\n', call->file);
    }
    return 0;
}

static int list_rules(struct trash_view *view, json_t **array)
{
    struct trash_pages rules = { nullptr, 0 };
    int rc = trash_view_read(view, true, &rules);

    for (size_t i = 0; rc == 0 && i < rules.n; i++) {
        for (size_t j = 0; rc == 0 && j < rules.pages[i]->n_rule; j++) {
            const Gabion__TrashRule *rule = rules.pages[i]->rule[j];

            rc = rule->is_set ? list_rule(view, rule, array) : 0;
        }
    }
    trash_pages_close(&rules);
    return rc;
}

static int list(const struct tree_call *call, struct errmsg *msg)
{
    bool lists_rules = tree_call_option(call, "rules") != nullptr;
    json_t *array = json_array();
    struct trash_view view;
    int rc = trash_view_open(&view, call, msg);

    if (rc == 0) {
        rc = lists_rules ? list_rules(&view, &array)
                         : list_entries(&view, &array);
    }
    if (rc == 0 && call->json) {
        json_print(json_pack("{sO}", lists_rules ? "rules" : "entries", array),
                   call->file);
    }
    json_decref(array);
    trash_view_close(&view);
    return rc;
}

/* ------------------------------------------------------------------- empty */

static int empty(const struct tree_call *call, struct errmsg *msg)
{
    struct trash_view view;
    uint64_t n = 0;
    uint64_t size = 0;
    int rc = trash_view_open(&view, call, msg);

    if (rc == 0) {
        rc = trash_view_use_expiry(&view);
    }
    if (rc == 0) {
        rc = trash_view_load(&view);
    }
    for (size_t i = 0; rc == 0 && i < view.n_items; i++) {
        struct trash_item *item = &view.items[i];

        item->is_chosen = trash_view_selects(&view, item);
        if (item->is_chosen) {
            item->entry->until_ms = 0;
            size += item->entry->attr->allocated;
            n++;
        }
    }
    if (rc == 0) {
        rc = trash_view_store(&view);
    }
    if (rc == 0 && call->json) {
        json_print(json_pack("{so so}", "deleted", json_uint(n), "bytes",
                             json_uint(size)),
                   call->file);
    } else if (rc == 0) {
        (void)fprintf(call->file, "deleted %" PRIu64 " %s of %s\n", n,
                      n == 1 ? "entry" : "entries", size_text(size).text);
    }
    trash_view_close(&view);
    return rc;
}

static const struct tree_command subcommands[] = {
    { "set", .required = { "directory" }, .options = { "keep=", "off", "yes" },
      .run = trash_set },
    { "list", .n_optional = 1, .options = { "since=", "before=", "rules" },
      .run = list },
    { "restore", .required = { "path" },
      .options = { "to=", "since=", "before=", "inode=", "all", "merge",
                   "dry-run" },
      .run = trash_restore },
    { "empty", .required = { "path" }, .options = { "before=" }, .run = empty },
    { 0 },
};

const struct tree_group trash_group = {
    .name = "trash",
    .summary = "keep removed files, and bring them back",
    .help = help,
    .flags = TREE_ON_PATHS,
    .subcommands = subcommands,
};
