#include "client/name/name_predict.h"

#include "client/name/name_impl.h"

/* A reply that was requested after name_cache_put() may have counted the name.
 */
void name_predict_cookie(struct name_cache *cache,
                         uint64_t parent,
                         const char *name)
{
    NAME_CACHE_GUARD(cache);
    struct name_dir *dir = name_dir_find(cache, parent);
    struct name_entry *entry =
        name != nullptr ? name_entry_find(cache, parent, name) : nullptr;

    if (dir == nullptr || dir->next_predicted == 0) {
        return;
    }
    if (name_entry_is_live(entry) && entry->stamp > dir->predicted_from) {
        entry->predicted = dir->next_predicted++;
    } else {
        dir->next_predicted = 0;
    }
}
