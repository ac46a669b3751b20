#include "transfer/apply/lineage.h"

/* A position among the recorded successions. Zeros: the first. */
struct cursor {
    size_t snapshot;
    size_t index;
};

static const Gabion__Succession *next(const struct lineage *lineage,
                                      struct cursor *at)
{
    for (; at->snapshot < lineage->list->n_snapshot; at->snapshot++) {
        const Gabion__Snapshot *snapshot =
            lineage->list->snapshot[at->snapshot];

        if (at->index < snapshot->n_succession) {
            return snapshot->succession[at->index++];
        }
        at->index = 0;
    }
    return nullptr;
}

static uint64_t original_of(const struct lineage *lineage, uint64_t directory)
{
    const Gabion__Succession *step;

    for (struct cursor at = { 0 }; (step = next(lineage, &at)) != nullptr;) {
        if (step->successor == directory) {
            return step->original;
        }
    }
    /* The conversion into a volume leaves no other record. */
    for (size_t i = 0; i < lineage->list->n_snapshot; i++) {
        if (lineage->list->snapshot[i]->successor == directory) {
            return lineage->list->snapshot[i]->directory;
        }
    }
    return directory;
}

static const struct diff_inode *find_new(const struct diff *diff, uint64_t ino)
{
    const struct diff_inode *inode = diff_find(diff, ino);

    return inode != nullptr && inode->is_new ? inode : nullptr;
}

const struct diff_inode *lineage_find(const struct lineage *lineage,
                                      const struct diff *diff,
                                      uint64_t directory)
{
    uint64_t original = original_of(lineage, directory);
    const struct diff_inode *found = find_new(diff, directory);
    const Gabion__Succession *step;

    for (struct cursor at = { 0 };
         found == nullptr && (step = next(lineage, &at)) != nullptr;) {
        if (step->original == original) {
            found = find_new(diff, step->successor);
        }
    }
    return found != nullptr ? found : find_new(diff, original);
}

bool lineage_has_successor(const struct lineage *lineage, uint64_t directory)
{
    const Gabion__Succession *step;

    for (struct cursor at = { 0 }; (step = next(lineage, &at)) != nullptr;) {
        if (step->removed == directory) {
            return true;
        }
    }
    return false;
}

void lineage_add(struct lineage *lineage, uint64_t removed, uint64_t successor)
{
    Gabion__Succession *step = lineage->added;

    for (; step < lineage->added + lineage->n_added; step++) {
        if (step->removed == removed) {
            return;
        }
    }
    if (lineage->n_added < SNAPSHOT_SUCCESSIONS_MAX) {
        gabion__succession__init(step);
        step->removed = removed;
        step->successor = successor;
        step->original = original_of(lineage, removed);
        lineage->n_added++;
    }
}

int lineage_save(struct lineage *lineage,
                 const struct snapshot_client *client,
                 uint64_t number,
                 struct errmsg *msg)
{
    Gabion__Succession *all[SNAPSHOT_SUCCESSIONS_MAX];
    const Gabion__Snapshot *snapshot = nullptr;
    size_t n = 0;

    for (size_t i = 0; i < lineage->list->n_snapshot; i++) {
        if (lineage->list->snapshot[i]->number == number) {
            snapshot = lineage->list->snapshot[i];
        }
    }
    if (snapshot == nullptr || lineage->n_added == 0) {
        return 0;
    }
    for (; n < lineage->n_added; n++) {
        all[n] = &lineage->added[n];
    }
    for (size_t i = 0;
         i < snapshot->n_succession && n < SNAPSHOT_SUCCESSIONS_MAX; i++) {
        all[n++] = snapshot->succession[i];
    }
    return SNAPSHOT_CHANGE(client, SNAPSHOT_SET_SUCCESSIONS, msg,
                           .id = snapshot->id, .succession = all,
                           .n_succession = n);
}
