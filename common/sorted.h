/* Sorting and searching arrays, with checked types.
 *
 *     DEFINE_ORDER(by_place, struct range, r, r->ino, r->offset);
 *
 *     SORT(ranges, n, by_place);
 *     found = SEARCH(ranges, n, by_place, .ino = ino, .offset = 0);
 *
 * An array whose elements are not of the order's type does not compile. An
 * empty array may be NULL. */
#pragma once

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/object_id.h"

/* Define the ascending order `name` of elements of `type`. It is followed by up
 * to five keys: expressions in which `item` points to an element. A key is
 * evaluated only if those before it are equal. It is a number, a string, or a
 * pointer to an object id. */
#define DEFINE_ORDER(name, type, item, ...)                             \
    static inline int name(const void *left, const void *right)         \
    {                                                                   \
        const typeof(type) *(item);                                     \
        int order = 0;                                                  \
                                                                        \
        ORDER_SELECT(__VA_ARGS__, 5, 4, 3, 2, 1, 0)(item, __VA_ARGS__); \
        return order;                                                   \
    }                                                                   \
    typedef type name##_item

/* A key that puts large integers first. */
#define DESCENDING(key) (~(key))

/* Sort `n` elements with qsort(3). */
#define SORT(items, n, order) \
    sorted_sort(items, n, ORDER_ITEM_SIZE(items, order), order)

/* In a sorted array, find an element with the same keys as the one that the
 * last arguments initialize. Returns a pointer to it, or NULL. */
#define SEARCH(items, n, order, ...)                                        \
    ((order##_item *)sorted_search(items, n, ORDER_ITEM_SIZE(items, order), \
                                   order, &(order##_item){ __VA_ARGS__ }))

/* ---------------------------------------------------------- implementation */

/* The size of an element. It is that of an invalid type if the order is for
 * other elements. */
#define ORDER_ITEM_SIZE(items, order)                                  \
    sizeof(order##_item[__builtin_types_compatible_p(typeof(*(items)), \
                                                     order##_item)     \
                            ? 1                                        \
                            : -1])

#define ORDER_SELECT(a, b, c, d, e, n, ...) ORDER_##n
#define ORDER_5(item, key, ...)             ORDER_1(item, key) ORDER_4(item, __VA_ARGS__)
#define ORDER_4(item, key, ...)             ORDER_1(item, key) ORDER_3(item, __VA_ARGS__)
#define ORDER_3(item, key, ...)             ORDER_1(item, key) ORDER_2(item, __VA_ARGS__)
#define ORDER_2(item, key, ...)             ORDER_1(item, key) ORDER_1(item, __VA_ARGS__)

/* Adding 0 turns an array into a pointer, and a small integer into an int. */
#define ORDER_1(item, key)                         \
    if (order == 0) {                              \
        typeof((key) + 0) first;                   \
                                                   \
        (item) = left;                             \
        first = (key);                             \
        (item) = right;                            \
        order = ORDER_FUNCTION(first)(first, key); \
    }

/* clang-format off */
#define ORDER_FUNCTION(key) _Generic(key,       \
    int32_t: sorted_compare_signed,             \
    int64_t: sorted_compare_signed,             \
    uint32_t: sorted_compare_unsigned,          \
    uint64_t: sorted_compare_unsigned,          \
    double: sorted_compare_double,              \
    char *: strcmp,                             \
    const char *: strcmp,                       \
    const struct object_id *: object_id_compare)
/* clang-format on */

static inline int sorted_compare_signed(int64_t left, int64_t right)
{
    return (left > right) - (left < right);
}

static inline int sorted_compare_unsigned(uint64_t left, uint64_t right)
{
    return (left > right) - (left < right);
}

static inline int sorted_compare_double(double left, double right)
{
    return (left > right) - (left < right);
}

typedef int sorted_order(const void *left, const void *right);

static inline void sorted_sort(void *items,
                               size_t n,
                               size_t size,
                               sorted_order *order)
{
    if (n > 1) {
        qsort(items, n, size, order);
    }
}

static inline void *sorted_search(const void *items,
                                  size_t n,
                                  size_t size,
                                  sorted_order *order,
                                  const void *wanted)
{
    return n > 0 ? bsearch(wanted, items, n, size, order) : nullptr;
}

/* ----------------------------------------------------------- common orders */

DEFINE_ORDER(by_u64, uint64_t, number, *number);
DEFINE_ORDER(by_double, double, number, *number);
DEFINE_ORDER(by_object_id, struct object_id, id, id);
