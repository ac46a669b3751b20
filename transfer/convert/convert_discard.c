/* Removes the original of a conversion, or a copy that is not needed. */
#include <sys/stat.h>

#include "cli/admin/trash_view.h"
#include "cluster/meta/name_order.h"
#include "cluster/meta/trash_key.h"
#include "common/terminal/path_print.h"
#include "proto/wire.h"

#include "transfer/convert/convert.h"

/* Whether the removal of the tree has made the entry. */
static bool is_of_tree(const struct tree *tree, const Gabion__TrashEntry *entry)
{
    const struct tree_node *node = tree_find(tree, entry->ino);

    for (const struct tree_name *name = node != nullptr ? node->names : nullptr;
         name != nullptr; name = name->next) {
        const ProtobufCBinaryData text = wire_text(name->text);
        uint8_t space[TRASH_KEY_MAX];
        const ProtobufCBinaryData key =
            trash_key(name->parent->ino, &text, space);

        if (name_order_compare(&key, &entry->key) == 0) {
            return true;
        }
    }
    return node == tree->root;
}

/* Earlier entries remain, and need the directories for their paths. */
static int purge(struct trash_view *view, const struct tree *tree)
{
    bool has_earlier = false;
    int rc = trash_view_load(view);

    for (size_t i = 0; rc == 0 && i < view->n_items; i++) {
        struct trash_item *item = &view->items[i];

        item->is_chosen = is_of_tree(tree, item->entry);
        has_earlier |= !item->is_chosen && trash_view_selects(view, item);
    }
    for (size_t i = 0; rc == 0 && i < view->n_items; i++) {
        struct trash_item *item = &view->items[i];

        item->is_chosen &= !has_earlier || !S_ISDIR(item->entry->attr->mode);
        item->entry->until_ms = 0;
    }
    if (has_earlier) {
        (void)fputs("gabion: note: the trash has the directory's earlier "
                    "removals under ",
                    stderr);
        path_print(view->top.path, stderr);
        (void)fputc('\n', stderr);
    }
    return rc != 0 ? rc : trash_view_store(view);
}

int convert_discard(const struct conversion *work, struct convert_entry *entry)
{
    const char *path = work->directory.path;
    struct sealed_tree sealed;
    struct trash_view view;
    int rc;

    if (entry->attr.ino == 0) {
        return 0;
    }
    trash_view_init(&view, &work->call, work->msg);
    (void)snprintf(view.top.path, sizeof view.top.path, "%.*s%s",
                   (int)(work->name - path), path, entry->name);
    rc = sealed_tree_walk(&sealed, work->client, entry->attr.ino, true);
    if (rc == 0) {
        rc = sealed_tree_remove(&sealed, work->attr.parent, entry->name);
    }
    if (rc == 0) {
        entry->attr.ino = 0;
        rc = purge(&view, &sealed.tree);
    }
    sealed_tree_close(&sealed);
    trash_view_close(&view);
    return rc;
}
