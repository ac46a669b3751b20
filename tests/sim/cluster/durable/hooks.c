#include "tests/sim/cluster/durable/hooks.h"

#include <string.h>

#include "tests/sim/cluster/durable/records.h"
#include "tests/sim/cluster/durable/rules.h"

bool file_has_suffix(const struct vnode *file, const char *suffix)
{
    size_t length = file->name != nullptr ? strlen(file->name) : 0;

    return length > strlen(suffix) &&
           strcmp(file->name + length - strlen(suffix), suffix) == 0;
}

struct vnode *file_beside(const struct vnode *file,
                          size_t n_dropped,
                          const char *suffix)
{
    char name[2 * NAME_MAX];
    const struct entry *entry;

    memcpy(mempcpy(name, file->name, strlen(file->name) - n_dropped), suffix,
           strlen(suffix) + 1);
    entry = vnode_entry(file->parent, name);
    return entry != nullptr ? entry->vnode : nullptr;
}

/* The rules bind gabion-storaged, for files that have a name. */
static bool is_checked(const struct vnode *file)
{
    const struct process *process = process_self();

    return process != nullptr && process->entry != nullptr &&
           strcmp(process->entry, "storaged_main") == 0 && file->n_links > 0;
}

void durable_before_write(struct vnode *file,
                          const uint8_t *bytes,
                          size_t size,
                          uint64_t offset)
{
    if (!is_checked(file)) {
        return;
    }
    names_check_kept();
    if (file_has_suffix(file, ".seg")) {
        records_note_write(file, bytes, size, offset);
    } else {
        database_check_write(file, bytes, size, offset);
    }
}

void durable_before_truncate(struct vnode *file, uint64_t size)
{
    if (file->segment != nullptr) {
        records_note_erasure(file->segment, size, UINT64_MAX);
    } else if (is_checked(file) && size < file->size) {
        database_check_truncate(file, size);
    }
}

void durable_before_punch(struct vnode *file, uint64_t from, uint64_t end)
{
    if (file->segment != nullptr) {
        segment_check_erasure(file, from, end);
        records_note_erasure(file->segment, from, end);
    }
}

void durable_before_unlink(struct vnode *file)
{
    if (file->segment != nullptr) {
        if (is_checked(file)) {
            segment_check_unlink(file);
        }
        records_note_erasure(file->segment, 0, UINT64_MAX);
    } else if (is_checked(file)) {
        database_check_unlink(file);
    }
}

void durable_before_rename(const struct place *from, const struct place *to)
{
    if (is_checked(from->vnode)) {
        if (to->vnode != nullptr) {
            database_check_replacement(to->vnode);
        }
        names_check_rename(from, to);
    }
}

void durable_before_success(void)
{
    names_check_kept();
}
