#include "storaged/block/erasure.h"

#include <stdlib.h>

void erasure_init(struct erasure *erasure)
{
    *erasure = (struct erasure){ .rows = NULL };
    (void)pthread_mutex_init(&erasure->lock, NULL);
}

void erasure_close(struct erasure *erasure)
{
    free(erasure->rows);
    (void)pthread_mutex_destroy(&erasure->lock);
}

void erasure_begin(struct erasure *erasure, struct index_row *rows, size_t n)
{
    (void)pthread_mutex_lock(&erasure->lock);
    free(erasure->rows);
    erasure->rows = rows;
    erasure->n_rows = n;
    (void)pthread_mutex_unlock(&erasure->lock);
    (void)__atomic_add_fetch(&erasure->generation, 1, __ATOMIC_SEQ_CST);
}

void erasure_end(struct erasure *erasure)
{
    (void)__atomic_add_fetch(&erasure->generation, 1, __ATOMIC_SEQ_CST);
}

bool erasure_has(struct erasure *erasure, uint64_t place)
{
    const struct index_row row = { .place = place };
    bool has;

    (void)pthread_mutex_lock(&erasure->lock);
    has = erasure->n_rows > 0 &&
          bsearch(&row, erasure->rows, erasure->n_rows, sizeof *erasure->rows,
                  index_row_compare_places) != NULL;
    (void)pthread_mutex_unlock(&erasure->lock);
    return has;
}

uint64_t erasure_generation(const struct erasure *erasure)
{
    return __atomic_load_n(&erasure->generation, __ATOMIC_SEQ_CST);
}

bool erasure_has_run(const struct erasure *erasure, uint64_t generation)
{
    return generation % 2 != 0 || erasure_generation(erasure) != generation;
}
