#include "storaged/raft/entry_list.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"

/* What a buffer costs besides its bytes: its header, alignment and malloc's. */
constexpr unsigned BUF_OVERHEAD = 160;

/* An array of this many entries is not worth shrinking. */
constexpr unsigned CAPACITY_MIN = 64;

void entry_list_init(struct entry_list *list, uint64_t first)
{
    *list = (struct entry_list){ .first = first, .released = first - 1 };
}

void entry_list_close(struct entry_list *list)
{
    entry_list_restart(list, 1);
    free(list->entries);
    *list = (struct entry_list){ 0 };
}

uint64_t entry_list_last(const struct entry_list *list)
{
    return list->first + list->n - 1;
}

const struct log_entry *entry_list_get(const struct entry_list *list,
                                       uint64_t index)
{
    if (index < list->first || index - list->first >= list->n) {
        return nullptr;
    }
    return &list->entries[index - list->first];
}

uint64_t entry_list_term(const struct entry_list *list, uint64_t index)
{
    const struct log_entry *entry = entry_list_get(list, index);

    return entry != nullptr ? entry->term : 0;
}

int entry_list_append(struct entry_list *list, const struct log_entry *entry)
{
    int rc = ARRAY_RESERVE(&list->entries, &list->capacity, list->n + 1);
    struct log_entry *added;

    assert(entry->index == entry_list_last(list) + 1);
    if (rc != 0) {
        return rc;
    }
    added = &list->entries[list->n++];
    *added = *entry;
    if (added->data != nullptr) {
        added->size = (uint32_t)added->data->size;
        list->memory += added->size + BUF_OVERHEAD;
    } else {
        list->released = added->index;
    }
    list->bytes += added->size;
    return 0;
}

static void free_data(struct entry_list *list, struct log_entry *entry)
{
    if (entry->data != nullptr) {
        list->memory -= entry->size + BUF_OVERHEAD;
        buf_unref(entry->data);
        entry->data = nullptr;
    }
}

static void drop(struct entry_list *list, struct log_entry *entry)
{
    list->bytes -= entry->size;
    free_data(list, entry);
}

void entry_list_release(struct entry_list *list)
{
    struct log_entry *entry;

    assert(list->released < entry_list_last(list));
    entry = &list->entries[++list->released - list->first];
    if (entry->kind != ENTRY_CHANGE) {
        free_data(list, entry);
    }
}

void entry_list_truncate(struct entry_list *list, uint64_t index)
{
    while (list->n > 0 && entry_list_last(list) >= index) {
        drop(list, &list->entries[--list->n]);
    }
    list->released = MIN(list->released, entry_list_last(list));
}

/* Return the memory of an array that is mostly empty. */
static void shrink(struct entry_list *list)
{
    size_t capacity = MAX(2 * list->n, CAPACITY_MIN);
    struct log_entry *entries;

    if (list->capacity <= 2 * capacity) {
        return;
    }
    entries = reallocarray(list->entries, capacity, sizeof *entries);
    if (entries != nullptr) {
        list->entries = entries;
        list->capacity = capacity;
    }
}

void entry_list_drop_to(struct entry_list *list, uint64_t index)
{
    size_t n = 0;

    while (n < list->n && list->first + n <= index) {
        drop(list, &list->entries[n++]);
    }
    if (n > 0) {
        list->n -= n;
        list->first += n;
        list->released = MAX(list->released, list->first - 1);
        memmove(list->entries, list->entries + n,
                list->n * sizeof *list->entries);
        shrink(list);
    }
}

void entry_list_restart(struct entry_list *list, uint64_t first)
{
    entry_list_truncate(list, 0);
    list->first = first;
    list->released = first - 1;
}

const struct log_entry *entry_list_change(const struct entry_list *list,
                                          uint64_t index)
{
    const struct log_entry *entry;

    for (; (entry = entry_list_get(list, index)) != nullptr; index--) {
        if (entry->kind == ENTRY_CHANGE) {
            return entry;
        }
    }
    return nullptr;
}
