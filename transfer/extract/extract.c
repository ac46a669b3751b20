#include "transfer/extract/extract.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/text/path.h"

#include "transfer/stream/stream_plan.h"

static int merge_stream(struct merged_tree *tree,
                        struct stream_reader *stream,
                        struct errmsg *msg)
{
    const struct stream_plan *plan;
    int rc = stream_reader_plan(stream, &plan);

    return rc != 0 ? rc : merged_tree_add(tree, plan, msg);
}

int extract_merge_chain(struct merged_tree *tree,
                        struct part_reader *reader,
                        struct backup *backup,
                        struct errmsg *msg)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < backup->chain_length; i++) {
        reader->is_selective = true;
        rc = part_reader_open(reader, archive_chain_member(backup, i), msg);
        if (rc == 0) {
            rc = merge_stream(tree, reader->stream, msg);
        }
        rc = part_reader_close(reader, rc, msg);
    }
    return rc;
}

static int mark_lost(struct merged_tree *tree,
                     struct stream_reader *stream,
                     struct errmsg *msg)
{
    struct stream_record record;
    int rc = merge_stream(tree, stream, msg);

    while (rc == 0 && (rc = stream_reader_next(stream, &record)) == 0 &&
           record.kind != STREAM_END) {
        if (record.kind == STREAM_LOST) {
            tree->passes[tree->n_passes - 1].inodes[record.node]->is_lost =
                true;
        }
    }
    return rc;
}

int extract_check_backup(struct merged_tree *tree,
                         struct part_reader *reader,
                         const struct backup *backup,
                         struct errmsg *msg)
{
    int rc = part_reader_open(reader, backup, msg);

    if (rc == 0) {
        rc = tree != nullptr ? mark_lost(tree, reader->stream, msg)
                             : stream_reader_verify(reader->stream);
    }
    return part_reader_close(reader, rc, msg);
}

static int select_path(struct extraction *extraction,
                       const char *root,
                       const char *snapshot)
{
    const char *path = extraction->path != nullptr ? extraction->path : "";
    struct merged_inode *top;

    if (*path == '/' && *root == '/' && path_is_within(path, root)) {
        path += strlen(root);
    }
    top = merged_tree_find(&extraction->tree, path);
    if (top == nullptr) {
        errmsg_set(extraction->msg, "%s@%s does not contain '%s'", root,
                   snapshot, path + strspn(path, "/"));
        return -ENOENT;
    }
    extraction->is_file = !S_ISDIR(top->type);
    return merged_tree_select(top, &extraction->plan, extraction->msg);
}

static bool is_needed(const struct merged_inode *inode, size_t pass)
{
    return inode->is_selected && !inode->is_lost && pass >= inode->first_pass &&
           pass <= inode->last_pass;
}

static bool needs_pass(const struct merged_tree *tree, size_t pass)
{
    for (size_t i = 0; i < tree->passes[pass].n_inodes; i++) {
        if (is_needed(tree->passes[pass].inodes[i], pass)) {
            return true;
        }
    }
    return false;
}

/* The store may have changed since the plans were merged. */
static int check_same_plan(const struct merged_pass *pass,
                           const struct stream_plan *plan,
                           struct errmsg *msg)
{
    bool is_same =
        plan->n_nodes == pass->n_inodes && plan->numbering == pass->numbering;

    for (size_t i = 0; is_same && i < plan->n_nodes; i++) {
        is_same = plan->nodes[i].type == pass->inodes[i]->type;
    }
    if (!is_same) {
        errmsg_set(msg, "the stream has changed while it was read");
        return -EBADMSG;
    }
    return 0;
}

static int select_nodes(struct extraction *extraction,
                        const struct stream_plan *plan)
{
    size_t pass = extraction->pass;

    extraction->wanted = calloc(plan->n_nodes, sizeof(bool));
    if (extraction->wanted == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < plan->n_nodes; i++) {
        extraction->wanted[i] =
            plan->nodes[i].has_contents &&
            is_needed(extraction->tree.passes[pass].inodes[i], pass);
    }
    stream_reader_select(extraction->stream, extraction->wanted);
    return 0;
}

static int open_pass(struct extraction *extraction)
{
    struct part_reader *reader = extraction->reader;
    size_t pass = extraction->pass;
    const struct stream_plan *plan;
    int rc;

    if (extraction->path != nullptr && !needs_pass(&extraction->tree, pass)) {
        extraction->pass++;
        return 0;
    }
    reader->is_selective = extraction->path != nullptr;
    rc =
        part_reader_open(reader, archive_chain_member(extraction->backup, pass),
                         extraction->msg);
    extraction->stream = reader->stream;
    if (rc == 0) {
        rc = stream_reader_plan(reader->stream, &plan);
    }
    if (rc == 0) {
        rc = check_same_plan(&extraction->tree.passes[pass], plan,
                             extraction->msg);
    }
    return rc == 0 && reader->is_selective ? select_nodes(extraction, plan)
                                           : rc;
}

static int close_pass(struct extraction *extraction, int rc)
{
    extraction->pass++;
    extraction->stream = nullptr;
    free(extraction->wanted);
    extraction->wanted = nullptr;
    return extraction->reader != nullptr
               ? part_reader_close(extraction->reader, rc, extraction->msg)
               : rc;
}

/* Give a record its node in the merged plan. Returns false to skip it. */
static bool translate(struct extraction *extraction,
                      struct stream_record *record)
{
    struct merged_inode *inode =
        extraction->tree.passes[extraction->pass].inodes[record->node];

    if (!is_needed(inode, extraction->pass)) {
        return false;
    }
    extraction->is_last = inode->last_pass == extraction->pass;
    if (record->kind == STREAM_INODE && extraction->is_last) {
        extraction->totals.n_files++;
        extraction->counted = inode;
        extraction->counted_size =
            S_ISREG(inode->type) ? record->inode.size : 0;
        extraction->totals.size += extraction->counted_size;
    }
    inode->is_lost = record->kind == STREAM_LOST;
    extraction->has_lost_file |= inode->is_lost && S_ISREG(inode->type);
    if (inode->is_lost && inode == extraction->counted) {
        extraction->totals.n_files--;
        extraction->totals.size -= extraction->counted_size;
    }
    record->node = inode->node;
    return true;
}

int extract_next(struct extraction *extraction,
                 struct stream_record *ret_record)
{
    int rc = 0;

    while (rc == 0 && extraction->pass < extraction->tree.n_passes) {
        if (extraction->stream == nullptr) {
            rc = open_pass(extraction);
            continue;
        }
        rc = stream_reader_next(extraction->stream, ret_record);
        if (rc != 0 || ret_record->kind == STREAM_END) {
            rc = close_pass(extraction, rc);
        } else if (translate(extraction, ret_record)) {
            return 0;
        }
    }
    *ret_record = (struct stream_record){ .kind = STREAM_END };
    if (rc == 0 && extraction->is_file && extraction->has_lost_file) {
        errmsg_set(extraction->msg,
                   "cannot restore %s: it is damaged, or was unreadable when "
                   "it was sent; try another --snapshot",
                   extraction->path);
        rc = -ENODATA;
    }
    return rc;
}

int extract_open_backup(struct extraction *extraction,
                        struct part_reader *reader,
                        struct backup *backup)
{
    const struct manifest *manifest = &backup->manifest;
    struct meter_amount total = { 0 };
    int rc =
        extract_merge_chain(&extraction->tree, reader, backup, extraction->msg);

    for (size_t i = 0; i < backup->chain_length; i++) {
        total.size += archive_chain_member(backup, i)->manifest.size;
    }
    meter_init(&extraction->meter, extraction->progress, total);
    reader->meter = &extraction->meter;
    extraction->reader = reader;
    extraction->backup = backup;
    extraction->is_encrypted = manifest->key_id != 0;
    return rc != 0 ? rc
                   : select_path(extraction, manifest->path, manifest->name);
}

int extract_open_stream(struct extraction *extraction,
                        struct stream_reader *stream)
{
    const struct stream_header *header = stream_reader_header(stream);
    int rc;

    if (header->base_origin != 0 || header->start.node != 0 ||
        header->start.offset != 0) {
        errmsg_set(
            extraction->msg,
            "an incremental or resumed stream cannot be extracted alone: send "
            "a full one, or use send --to and receive --from");
        return -ENOENT;
    }
    extraction->stream = stream;
    extraction->is_encrypted = header->is_encrypted;
    rc = merge_stream(&extraction->tree, stream, extraction->msg);
    return rc != 0 ? rc : select_path(extraction, header->path, header->name);
}

int extract_close(struct extraction *extraction, int rc)
{
    if (extraction->reader != nullptr) {
        extraction->reader->meter = nullptr;
    }
    stream_plan_close(&extraction->plan);
    merged_tree_close(&extraction->tree);
    return close_pass(extraction, rc);
}

int extract_refuse_existing(const char *path, struct errmsg *msg)
{
    errmsg_set(
        msg,
        "%s already exists: give a new name or, for a tree, an empty directory",
        path);
    return -EEXIST;
}

void extract_note_remains(const char *path, struct errmsg *msg)
{
    const struct errmsg why = *msg;

    errmsg_set(msg, "%s; the incomplete copy is in %s", why.text, path);
}
