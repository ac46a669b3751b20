#include "storaged/meta/apply/apply_feed.h"

#include "cluster/validate/validate.h"
#include "common/mix64.h"
#include "common/op_flags.h"
#include "proto/wire.h"
#include "storaged/meta/apply/feed_debts.h"
#include "storaged/meta/apply/feed_order.h"
#include "storaged/meta/db/meta_session_rows.h"

/* A log entry gets another row after this many records. The deferred ops of a
 * message and their commit share a longer one, for feed_order_commit(). */
constexpr unsigned ROW_RECORDS = 256;
constexpr unsigned MESSAGE_RECORDS = 2048;

constexpr int LINKS_RECORDED_MAX = 32;
constexpr unsigned ANNOTATION_RECORDED_MAX = 1024;

static bool is_recording(const struct apply *apply)
{
    return apply->db->feed.state.epoch != 0 && !apply->is_trial;
}

static int limit_row(const struct apply *apply)
{
    return meta_feed_flush(
        apply->db, apply->op->depends_on != 0 ? MESSAGE_RECORDS : ROW_RECORDS);
}

static size_t count_records(const struct meta_feed *feed)
{
    return feed->row != nullptr ? feed->row->n_record : 0;
}

int apply_feed_begin(struct apply *apply)
{
    struct meta_feed *feed = &apply->db->feed;
    int rc = limit_row(apply);

    feed->marked_ino = 0;
    apply->tie = 1 + feed->state.end + count_records(feed);
    apply->is_renaming = apply->op->body_case == GABION__OP__BODY_RENAME;
    apply->feed_flags = apply->op->feed_flags;
    return rc;
}

int apply_change_feed(struct apply *apply, const Gabion__ChangeFeed *op)
{
    return meta_feed_change(apply->db, op);
}

int apply_feed_adopt(const struct apply *apply,
                     const Gabion__SlotTransfer *move,
                     const Gabion__SlotChunk *last)
{
    Gabion__FeedRecord *record = nullptr;
    int rc;

    if (last->feed == nullptr || last->feed->epoch == 0) {
        return 0;
    }
    rc = meta_feed_change(apply->db, last->feed);
    if (rc == 0 && feed_debts_are_kept(apply)) {
        rc = feed_debts_adopt(apply, move);
    }
    rc = rc != 0 ? rc : meta_feed_add(apply->db, apply->op, &record);
    if (rc != 0) {
        return rc;
    }
    record->kind = GABION__RECORD_KIND__RECORD_SLOTS;
    record->source = move->from;
    record->move = move->number;
    record->source_position = wire_new(&gabion__feed_position__descriptor);
    if (record->source_position == nullptr) {
        return -ENOMEM;
    }
    record->source_position->epoch = last->feed->epoch;
    record->source_position->offset = last->feed_offset;
    return wire_copy(&record->slots, move->slots.data, move->slots.len);
}

/* ------------------------------------------------------------------- names */

static bool is_in_transaction(const struct apply *apply)
{
    return (apply->tie & RECORD_TIE_IS_SHARED) != 0;
}

static int flag_if_open(const struct apply *apply,
                        uint64_t ino,
                        Gabion__FeedRecord *record)
{
    bool is_open = false;
    int rc = feed_debts_check_open(apply, ino, &is_open);

    record->flags |= is_open ? RECORD_IS_OPEN : 0;
    return rc;
}

static int qualify_gain(const struct apply *apply,
                        const struct meta_dentry *old,
                        Gabion__FeedRecord *record)
{
    const bool is_new = (record->flags & RECORD_IS_NEW) != 0;
    bool was_vacant = false;
    int rc = old->ino == 0 ? feed_debts_fill(apply, old, &was_vacant) : 0;

    record->flags |= was_vacant ? RECORD_IS_VACATED : 0;
    if (rc != 0 || !S_ISREG(record->type)) {
        return rc;
    }
    if ((apply->feed_flags & RECORD_IS_OPEN) == 0) {
        return is_new ? 0 : flag_if_open(apply, record->ino, record);
    }
    record->flags |= RECORD_IS_OPEN;
    return is_new ? feed_debts_open(apply,
                                    &(struct meta_inode){ .ino = record->ino })
                  : 0;
}

/* Add the flags of feature level 6. */
static int qualify_entry(const struct apply *apply,
                         const struct meta_inode *directory,
                         const struct meta_dentry *old,
                         Gabion__FeedRecord *record)
{
    if (record->ino != 0) {
        return qualify_gain(apply, old, record);
    }
    if (meta_inode_is_sealed(directory)) {
        record->flags |= RECORD_IS_SEALED;
    }
    if ((apply->feed_flags & RECORD_IS_VACATED) == 0) {
        return 0;
    }
    record->flags |= RECORD_IS_VACATED;
    return feed_debts_vacate(apply, old);
}

int apply_feed_entry(const struct apply *apply,
                     const struct meta_inode *directory,
                     const struct meta_dentry *old,
                     uint64_t ino,
                     uint32_t mode)
{
    Gabion__FeedRecord *record = nullptr;
    int rc =
        is_recording(apply) ? meta_feed_add(apply->db, apply->op, &record) : 0;

    if (rc != 0 || record == nullptr) {
        return rc;
    }
    record->parent = old->parent;
    record->ino = ino;
    record->type = ino != 0 ? mode & S_IFMT : 0;
    record->old_ino = old->ino;
    record->old_type = old->ino != 0 ? old->type : 0;
    if (apply->is_renaming) {
        record->flags = RECORD_IS_RENAMED;
    } else if (apply->op->body_case == GABION__OP__BODY_CREATE ||
               S_ISDIR(record->type)) {
        record->flags = RECORD_IS_NEW;
    }
    if (apply->is_renaming || is_in_transaction(apply)) {
        record->tie = apply->tie;
    }
    if (feed_debts_are_kept(apply)) {
        rc = qualify_entry(apply, directory, old, record);
    }
    return rc != 0 ? rc
                   : wire_copy(&record->name, old->name.data, old->name.len);
}

void apply_feed_begin_step(struct apply *apply,
                           const struct meta_part_id *part,
                           const Gabion__TxnStep *step)
{
    apply->is_renaming = step->is_renamed || step->kind == TXN_STEP_MOVE;
    apply->feed_flags = step->feed_flags;
    if (part->number != 0) {
        apply->tie = RECORD_TIE_IS_SHARED |
                     mix64(mix64(part->number) +
                           ((uint64_t)part->coordinator << 32 | step->op));
    }
}

/* Complete the record of the file's new entry, if that is in this part. The
 * record of its old entry may have come between. */
static int describe_published(const struct apply *apply,
                              const Gabion__Publish *op,
                              const struct meta_inode *inode)
{
    const Gabion__FeedRow *row = apply->db->feed.row;
    const Gabion__FileProperties *properties = op->properties;

    for (size_t i = 1; row != nullptr && i <= 2 && i <= row->n_record; i++) {
        Gabion__FeedRecord *record = row->record[row->n_record - i];

        if (record->kind != GABION__RECORD_KIND__RECORD_ENTRY ||
            (record->flags & RECORD_IS_PUBLISHED) != 0 ||
            record->ino != op->ino || record->parent != op->parent ||
            !wire_equals(&record->name, &op->name)) {
            continue;
        }
        record->flags |= RECORD_IS_PUBLISHED;
        record->size = inode->size;
        return properties != nullptr &&
                       properties->annotation.len <= ANNOTATION_RECORDED_MAX
                   ? wire_copy(&record->annotation, properties->annotation.data,
                               properties->annotation.len)
                   : 0;
    }
    return 0;
}

/* The record has the name that the inode has lost, or else the one gained. */
static int add_link(const struct apply *apply,
                    const Gabion__TxnStep *step,
                    uint64_t ino,
                    uint64_t lost_parent,
                    const ProtobufCBinaryData *lost_name)
{
    Gabion__FeedRecord *record = nullptr;
    int rc = is_in_transaction(apply)
                 ? meta_feed_add(apply->db, apply->op, &record)
                 : 0;

    if (rc != 0 || record == nullptr) {
        return rc;
    }
    record->kind = GABION__RECORD_KIND__RECORD_LINK;
    record->tie = apply->tie;
    rc = feed_debts_are_kept(apply) ? flag_if_open(apply, ino, record) : 0;
    if (rc != 0) {
        return rc;
    }
    if (lost_parent == 0) {
        record->ino = ino;
        record->parent = step->gained_parent;
        return wire_copy(&record->name, step->gained_name.data,
                         step->gained_name.len);
    }
    record->flags |= apply->is_renaming ? RECORD_IS_RENAMED : 0;
    record->old_ino = ino;
    record->parent = lost_parent;
    return wire_copy(&record->name, lost_name->data, lost_name->len);
}

int apply_feed_end_step(const struct apply *apply,
                        const Gabion__TxnStep *step,
                        const struct meta_inode *inode)
{
    int rc;

    if (!is_recording(apply) || step->kind == TXN_STEP_NAME ||
        step->kind == TXN_STEP_READ || step->kind == TXN_STEP_MKDIR) {
        return 0;
    }
    if (step->kind == TXN_STEP_SET_ATTR) {
        return apply_feed_inode(apply, inode);
    }
    if (step->kind != TXN_STEP_PUBLISH) {
        return add_link(apply, step, inode->ino, step->lost_parent,
                        &step->lost_name);
    }
    rc = describe_published(apply, step->publish, inode);
    return rc != 0
               ? rc
               : add_link(apply, step, inode->ino, step->publish->from_parent,
                          &step->publish->from_name);
}

/* ------------------------------------------------------------------ inodes */

static bool only_truncates(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_SET_ATTR &&
           (op->set_attr->valid & ~SET_ATTR_MTIME) == SET_ATTR_SIZE;
}

void apply_feed_merge_mtime(const struct apply *apply)
{
    struct meta_feed *feed = &apply->db->feed;

    if ((feed->marks & RECORD_HAS_ATTR) != 0) {
        feed->marks = (feed->marks & ~RECORD_HAS_ATTR) | RECORD_HAS_DATA;
    }
}

void apply_feed_mark(const struct apply *apply,
                     const struct meta_inode *inode,
                     uint32_t flags)
{
    struct meta_feed *feed = &apply->db->feed;

    if (!is_recording(apply) || inode->nlink == 0 || apply->op->session == 0) {
        return;
    }
    if (feed->marked_ino != inode->ino) {
        feed->marked_ino = inode->ino;
        feed->marks = 0;
    }
    feed->marks |= only_truncates(apply->op) ? RECORD_HAS_DATA : flags;
}

int apply_feed_commit(const struct apply *apply,
                      const Gabion__FileWrite *file,
                      const struct meta_inode *inode)
{
    bool is_closed = !file->is_open;
    int rc = feed_debts_are_kept(apply) && inode->nlink > 0 &&
                     apply->op->session != 0
                 ? feed_debts_commit(apply, inode, file->is_open, &is_closed)
                 : 0;

    apply_feed_mark(apply, inode, is_closed ? RECORD_IS_CLOSED : 0);
    return rc;
}

static bool is_commit(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_COMMIT_WRITES;
}

static int64_t time_of_change(const Gabion__Op *op, uint64_t ino)
{
    for (size_t i = 0; is_commit(op) && i < op->commit_writes->n_file; i++) {
        const Gabion__FileWrite *file = op->commit_writes->file[i];

        if (file->ino == ino && file->ctime_ns != 0 &&
            file->ctime_ns < op->now_ns) {
            return file->ctime_ns;
        }
    }
    return op->now_ns;
}

/* `link` is a row with a parent and a name, or NULL for the implied name. */
static int add_change(const struct apply *apply,
                      const struct meta_inode *inode,
                      sqlite3_stmt *link)
{
    Gabion__FeedRecord *record = nullptr;
    int rc = meta_feed_add(apply->db, apply->op, &record);

    if (rc != 0) {
        return rc;
    }
    record->kind = GABION__RECORD_KIND__RECORD_INODE;
    record->ino = inode->ino;
    record->type = inode->mode & S_IFMT;
    record->flags = apply->db->feed.marks;
    record->size = inode->size;
    record->time_ns = time_of_change(apply->op, inode->ino);
    record->parent = link != nullptr ? meta_sql_u64(link, 0) : inode->parent;
    return link != nullptr
               ? wire_copy(&record->name, sqlite3_column_blob(link, 1),
                           (size_t)sqlite3_column_bytes(link, 1))
               : 0;
}

/* Whether the op truncates, allocates or clones through an open handle. */
static bool opens_file(const struct apply *apply)
{
    return (apply->feed_flags & RECORD_IS_OPEN) != 0 &&
           (apply->db->feed.marks & RECORD_HAS_DATA) != 0 &&
           feed_debts_are_kept(apply);
}

int apply_feed_inode(const struct apply *apply, const struct meta_inode *inode)
{
    const uint32_t form =
        inode->flags & (META_INODE_COUNTED | META_INODE_IMPLIED);
    bool is_implied = S_ISDIR(inode->mode) || form != META_INODE_COUNTED;
    const size_t first = count_records(&apply->db->feed);
    sqlite3_stmt *links = nullptr;
    int rc;

    if (inode->ino == 0 || inode->ino != apply->db->feed.marked_ino) {
        return 0;
    }
    apply->db->feed.marked_ino = 0;
    rc = opens_file(apply) ? feed_debts_open(apply, inode) : 0;
    if (rc == 0 && is_implied) {
        rc = add_change(apply, inode, nullptr);
    }
    if (rc == 0 && !S_ISDIR(inode->mode) && (inode->nlink > 1 || !is_implied)) {
        rc = meta_sql_query(&apply->db->writer,
                            "SELECT parent, name FROM link WHERE ino = ? ORDER "
                            "BY entry LIMIT ?",
                            SQL_VALUES(inode->ino, LINKS_RECORDED_MAX), &links);
        SQL_FOR_ROWS (links, &rc) {
            rc = add_change(apply, inode, links);
        }
    }
    if (rc == 0 && is_commit(apply->op) && inode->nlink > 0 &&
        count_records(&apply->db->feed) - first == inode->nlink) {
        rc = feed_order_commit(apply->db->feed.row, first);
    }
    return rc != 0 ? rc : limit_row(apply);
}

int apply_feed_seal(const struct apply *apply, const struct meta_inode *inode)
{
    if (!feed_debts_are_kept(apply) || !S_ISDIR(inode->mode)) {
        return 0;
    }
    apply_feed_mark(apply, inode, RECORD_IS_SEALED);
    return apply_feed_inode(apply, inode);
}

/* ------------------------------------------------------------------ closes */

/* The file may be gone, or in another shard by now. */
static int note_close(const struct apply *apply, uint64_t ino)
{
    struct meta_inode inode;
    bool is_closed = true;
    int rc = meta_db_owns(apply->db, ino)
                 ? meta_inode_get(apply->db, ino, &inode)
                 : -ENOENT;

    if (rc == -ENOENT) {
        inode = (struct meta_inode){ .ino = ino };
        rc = 0;
    }
    if (rc == 0 && feed_debts_are_kept(apply)) {
        rc = feed_debts_close(apply, &inode, &is_closed);
    }
    if (rc != 0 || !is_closed || !S_ISREG(inode.mode)) {
        return rc;
    }
    apply_feed_mark(apply, &inode, RECORD_IS_CLOSED);
    return apply_feed_inode(apply, &inode);
}

int apply_note_closes(struct apply *apply, const Gabion__NoteCloses *op)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < op->n_ino; i++) {
        rc = meta_slots_check(&apply->db->slots, op->ino[i]);
    }
    if (rc == 0 && feed_debts_are_kept(apply)) {
        rc =
            meta_session_rows_set_reports_closes(apply->db, apply->op->session);
    }
    for (size_t i = 0; rc == 0 && i < op->n_ino; i++) {
        rc = note_close(apply, op->ino[i]);
    }
    return rc;
}

/* The records are those of the file's writer, as if it had sent the op. */
int apply_confirm_closes(struct apply *apply, const Gabion__ConfirmCloses *op)
{
    Gabion__Op of_writer = *apply->op;
    struct apply as_writer = *apply;
    int rc = op->n_version == op->n_ino ? 0 : -EINVAL;

    of_writer.session = op->session;
    as_writer.op = &of_writer;
    for (size_t i = 0; rc == 0 && feed_debts_are_kept(apply) && i < op->n_ino;
         i++) {
        rc = feed_debts_find_writer(apply, op, i, &of_writer.writer);
        if (rc == 0 && of_writer.writer != 0) {
            rc = note_close(&as_writer, op->ino[i]);
        }
    }
    return rc;
}
