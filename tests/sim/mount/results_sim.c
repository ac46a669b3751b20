#include "tests/sim/mount/results_sim.h"

#include <assert.h>
#include <stdlib.h>

struct kept_result {
    struct kept_result *next;
    uint64_t sequence;
    size_t size;
    uint8_t packed[]; /* an OpResult */
};

void results_sim_keep(struct results_sim *results,
                      uint64_t sequence,
                      const Gabion__OpResult *result)
{
    size_t size = gabion__op_result__get_packed_size(result);
    struct kept_result *kept = malloc(sizeof *kept + size);

    assert(kept != nullptr);
    *kept = (struct kept_result){ .next = results->first,
                                  .sequence = sequence,
                                  .size = size };
    (void)gabion__op_result__pack(result, kept->packed);
    results->first = kept;
}

Gabion__OpResult *results_sim_repeat(const struct results_sim *results,
                                     uint64_t sequence)
{
    const struct kept_result *kept = results->first;
    Gabion__OpResult *result;

    while (kept != nullptr && kept->sequence != sequence) {
        kept = kept->next;
    }
    if (kept == nullptr) {
        return nullptr;
    }
    result = gabion__op_result__unpack(nullptr, kept->size, kept->packed);
    for (size_t i = 0; i < result->n_attr; i++) {
        result->attr[i]->is_shared = false;
    }
    return result;
}

void results_sim_forget(struct results_sim *results, uint64_t acked)
{
    struct kept_result **link = &results->first;

    results->acked = acked > results->acked ? acked : results->acked;
    while (*link != nullptr) {
        struct kept_result *kept = *link;

        if (kept->sequence <= results->acked) {
            *link = kept->next;
            free(kept);
        } else {
            link = &kept->next;
        }
    }
}

bool results_sim_has_succeeded(const struct results_sim *results,
                               uint64_t sequence)
{
    Gabion__OpResult *result = results_sim_repeat(results, sequence);
    bool has = result != nullptr && result->error == 0;

    gabion__op_result__free_unpacked(result, nullptr);
    return has;
}
