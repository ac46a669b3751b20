/* The byte strings of protobuf-c, and messages on the heap. */
#pragma once

#include <errno.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <protobuf-c/protobuf-c.h>

#include "common/array.h"

/* Wrap constant bytes for protobuf-c, whose type is not const although packing
 * never writes to it. Nothing is copied, so the bytes must outlive the
 * message. */
static inline ProtobufCBinaryData wire_bytes(const void *data, size_t size)
{
    union {
        const void *in;
        uint8_t *out;
    } cast = { .in = data };

    return (ProtobufCBinaryData){ .len = size, .data = cast.out };
}

static inline ProtobufCBinaryData wire_text(const char *text)
{
    return wire_bytes(text, strlen(text));
}

static inline bool wire_equals(const ProtobufCBinaryData *a,
                               const ProtobufCBinaryData *b)
{
    return a->len == b->len &&
           (a->len == 0 || memcmp(a->data, b->data, a->len) == 0);
}

static inline bool wire_is_text(const ProtobufCBinaryData *bytes,
                                const char *text)
{
    const ProtobufCBinaryData other = wire_text(text);

    return wire_equals(bytes, &other);
}

/* Give an empty field its own copy of `data`, if any. Errors: -ENOMEM */
static inline int wire_copy(ProtobufCBinaryData *field,
                            const void *data,
                            size_t size)
{
    if (data == nullptr || size == 0) {
        return 0;
    }
    field->data = malloc(size);
    if (field->data == nullptr) {
        return -ENOMEM;
    }
    memcpy(field->data, data, size);
    field->len = size;
    return 0;
}

/* An empty message, as unpacking would allocate it. NULL when out of memory. */
static inline void *wire_new(const ProtobufCMessageDescriptor *type)
{
    void *message = malloc(type->sizeof_message);

    if (message != nullptr) {
        protobuf_c_message_init(type, message);
    }
    return message;
}

/* A deep copy of a message, as unpacking would allocate it. NULL when out of
 * memory. */
static inline void *wire_clone(const ProtobufCMessage *message)
{
    uint8_t *bytes = malloc(protobuf_c_message_get_packed_size(message) + 1);
    void *copy = nullptr;

    if (bytes != nullptr) {
        size_t size = protobuf_c_message_pack(message, bytes);

        copy = protobuf_c_message_unpack(message->descriptor, nullptr, size,
                                         bytes);
    }
    free(bytes);
    return copy;
}

/* Append an empty message to a repeated field that only this macro allocates,
 * as in WIRE_ADD(reply, entry, dir_entry). Returns the message, which `parent`
 * owns, or NULL when out of memory. A wrong `type` does not compile. */
#define WIRE_ADD(parent, field, type)                                  \
    ((void)sizeof gabion__##type##__get_packed_size(*(parent)->field), \
     (typeof(*(parent)->field))wire_add(&(parent)->field,              \
                                        &(parent)->n_##field,          \
                                        &gabion__##type##__descriptor))

static inline void *wire_add(void *field,
                             size_t *n,
                             const ProtobufCMessageDescriptor *type)
{
    void *message =
        array_grow(field, *n, sizeof message) == 0 ? wire_new(type) : nullptr;
    void **messages;

    if (message != nullptr) {
        memcpy(&messages, field, sizeof messages);
        messages[(*n)++] = message;
    }
    return message;
}

/* Append a deep copy of `*message` to a repeated field of any origin, such as
 * one that was unpacked. Errors: -ENOMEM. A wrong type does not compile. */
#define WIRE_APPEND(parent, field, message)       \
    ((void)sizeof(*(parent)->field == (message)), \
     wire_append(&(parent)->field, &(parent)->n_##field, &(message)->base))

static inline int wire_append(void *field,
                              size_t *n,
                              const ProtobufCMessage *message)
{
    void **messages;

    memcpy(&messages, field, sizeof messages);
    messages = reallocarray(messages, *n + 1, sizeof *messages);
    if (messages == nullptr) {
        return -ENOMEM;
    }
    memcpy(field, &messages, sizeof messages);
    messages[*n] = wire_clone(message);
    if (messages[*n] == nullptr) {
        return -ENOMEM;
    }
    ++*n;
    return 0;
}
