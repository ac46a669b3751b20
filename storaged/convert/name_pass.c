#include "storaged/convert/name_pass.h"

#include <errno.h>
#include <stdlib.h>

#include "common/array.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

/* How often the locked entries of a page are checked again. */
constexpr unsigned CHECKS_MAX = 64;

enum entry_state {
    ENTRY_UNCHECKED,
    ENTRY_PRESENT,
    ENTRY_GONE
};

struct entry {
    Gabion__FoundName found; /* owns its name */
    enum entry_state state;
};

struct page {
    const struct usage_host *host; /* borrowed */
    struct usage_position position;
    bool has_passed;       /* all entries, in an earlier step */
    struct entry *entries; /* owned */
    size_t n;
    size_t n_unchecked;
};

static int add_entry(struct page *page, sqlite3_stmt *row)
{
    struct entry *entry;

    if (ARRAY_GROW(&page->entries, page->n) != 0) {
        return -ENOMEM;
    }
    entry = &page->entries[page->n++];
    gabion__found_name__init(&entry->found);
    entry->found.parent = meta_sql_u64(row, 0);
    entry->found.ino = meta_sql_u64(row, 1);
    entry->state = ENTRY_UNCHECKED;
    page->n_unchecked++;
    return meta_reader_copy_bytes(&entry->found.name, row, 3);
}

static int read_entries(struct usage_view *view,
                        sqlite3_stmt *cursor,
                        struct page *page)
{
    const ProtobufCBinaryData name =
        wire_bytes(sqlite3_column_blob(cursor, 1),
                   (size_t)sqlite3_column_bytes(cursor, 1));
    const struct usage_values start = { { sqlite3_column_int64(cursor, 0) },
                                        &name };
    sqlite3_stmt *rows = nullptr;
    int rc = usage_sql_bind(&view->sql, USAGE_ENTRIES, &start, &rows);

    page->has_passed = start.integers[0] == NAME_PASS_END;
    SQL_FOR_ROWS_WHILE (rows, &rc, page->n < page->host->rows_max) {
        rc = add_entry(page, rows);
    }
    return rc;
}

/* Errors: -EALREADY; -EAGAIN slots are moving */
static int read_page(struct usage_view *view, void *argument)
{
    struct page *page = argument;
    sqlite3_stmt *cursor = nullptr;
    int rc =
        usage_sql_bind(&view->sql, USAGE_PASS_GET, USAGE_VALUES(0), &cursor);

    if (rc == 0) {
        rc = meta_sql_row(cursor);
    }
    if (rc == 0) {
        rc = usage_read_position(view, &page->position);
    }
    if (rc != 0) {
        return rc == -ENOENT ? -EALREADY : rc;
    }
    return page->position.is_moving ? -EAGAIN
                                    : read_entries(view, cursor, page);
}

/* Errors: -EINPROGRESS it is locked; -EAGAIN its slot is moving */
static int check_entry(struct meta_reader *reader, struct entry *entry)
{
    const Gabion__FoundName *found = &entry->found;
    struct meta_inode inode = { .ino = 0 };
    int rc = meta_reader_owns(reader, found->parent)
                 ? meta_reader_check(reader, READ_LOCK_NAME, found->parent,
                                     &found->name)
                 : -EAGAIN;

    if (rc == 0) {
        rc = meta_reader_entry(reader, found->parent, &found->name, &inode);
    }
    if (rc != 0 && rc != -ENOENT) {
        return rc;
    }
    entry->state =
        rc == 0 && inode.ino == found->ino ? ENTRY_PRESENT : ENTRY_GONE;
    return 0;
}

static int check_entries(struct usage_view *view, void *argument)
{
    struct page *page = argument;

    page->n_unchecked = 0;
    for (size_t i = 0; i < page->n; i++) {
        int rc = page->entries[i].state == ENTRY_UNCHECKED
                     ? check_entry(view->reader, &page->entries[i])
                     : 0;

        if (rc == -EINPROGRESS) {
            page->n_unchecked++;
        } else if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

/* The empty op proves that this replica has all changes up to the offers. */
static int check_page(struct page *page)
{
    const struct usage_host *host = page->host;
    Gabion__ChangeUsage nothing = GABION__CHANGE_USAGE__INIT;
    int rc = 0;

    for (unsigned i = 0; rc == 0 && page->n_unchecked > 0; i++) {
        rc = i < CHECKS_MAX ? host->change(host->context, host->shard, &nothing)
                            : -EAGAIN;
        if (rc == 0) {
            rc = host->read(host->context, check_entries, page);
        }
    }
    return rc;
}

/* Send each entry to the shard of its inode. */
static int send_page(struct page *page, Gabion__UsageAction action)
{
    const struct usage_host *host = page->host;
    Gabion__ChangeUsage op = GABION__CHANGE_USAGE__INIT;
    int rc = 0;

    op.action = action;
    op.name = calloc(2 * page->n + 1, sizeof(Gabion__FoundName *));
    if (op.name == nullptr) {
        return -ENOMEM;
    }
    op.gone = op.name + page->n;
    for (uint32_t shard = 0; rc == 0 && shard < host->n_shards; shard++) {
        op.n_name = op.n_gone = 0;
        for (size_t i = 0; i < page->n; i++) {
            struct entry *entry = &page->entries[i];

            if (host->slot_shard[ino_slot(entry->found.ino)] != shard) {
                continue;
            }
            if (entry->state == ENTRY_GONE) {
                op.gone[op.n_gone++] = &entry->found;
            } else {
                op.name[op.n_name++] = &entry->found;
            }
        }
        if (op.n_name + op.n_gone > 0) {
            rc = host->change(host->context, shard, &op);
        }
    }
    free(op.name);
    return rc;
}

static int advance(const struct page *page)
{
    Gabion__ChangeUsage op = GABION__CHANGE_USAGE__INIT;
    Gabion__FoundName end = GABION__FOUND_NAME__INIT;
    Gabion__FoundName *last = page->n == page->host->rows_max
                                  ? &page->entries[page->n - 1].found
                                  : &end;

    end.parent = NAME_PASS_END;
    op.action = GABION__USAGE_ACTION__USAGE_PASS_NAMES;
    op.index = page->position.moved;
    op.name = &last;
    op.n_name = page->has_passed ? 0 : 1;
    return page->host->change(page->host->context, page->host->shard, &op);
}

/* Check that all shards have reached the stage. Errors: -EAGAIN */
static int check_stage(struct name_pass *pass,
                       const struct usage_host *host,
                       Gabion__UsageStage wanted)
{
    for (uint32_t i = 0; i < host->n_shards; i++) {
        Gabion__UsageRequest request = USAGE_REQUEST();
        Gabion__UsageReply *reply = nullptr;
        bool is_reached;

        pass->awaited %= host->n_shards;
        is_reached =
            host->query(host->context, pass->awaited, &request, &reply) == 0 &&
            reply->stage >= wanted;
        gabion__usage_reply__free_unpacked(reply, nullptr);
        if (!is_reached) {
            return -EAGAIN;
        }
        pass->awaited++;
    }
    return 0;
}

static int convert(struct page *page)
{
    int rc = send_page(page, GABION__USAGE_ACTION__USAGE_OFFER_NAMES);

    if (rc == 0) {
        rc = check_page(page);
    }
    if (rc == 0) {
        rc = send_page(page, GABION__USAGE_ACTION__USAGE_ADOPT_NAMES);
    }
    return rc != 0 ? rc : advance(page);
}

int name_pass_step(struct name_pass *pass, const struct usage_host *host)
{
    struct page page = { .host = host };
    int rc = host->read(host->context, read_page, &page);

    if (rc == 0 && page.has_passed) {
        rc = check_stage(pass, host, GABION__USAGE_STAGE__STAGE_PASSED);
        if (rc == 0) {
            rc = advance(&page);
        }
    } else if (rc == 0 && !pass->may_begin) {
        /* The page may lack unrecorded names, so the next step reads it again.
         */
        rc = check_stage(pass, host, GABION__USAGE_STAGE__STAGE_PASSING);
        pass->may_begin = rc == 0;
    } else if (rc == 0) {
        rc = convert(&page);
    }
    for (size_t i = 0; i < page.n; i++) {
        free(page.entries[i].found.name.data);
    }
    free(page.entries);
    return rc;
}
