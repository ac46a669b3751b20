/* Messages as text, for the trace. Fields that are zero are left out. */
#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/rpc/rpc_method.h"
#include "tests/sim/cluster/net/transport.h"
#include "tests/sim/cluster/run/report.h"

constexpr int TEXT_MAX = 2000;
constexpr unsigned ID_SIZE = 16; /* of an object */

/* The key of field 1, if that is a varint. */
constexpr unsigned FIRST_INTEGER = 0x08;

constexpr unsigned NAME_SIZE_MAX = 64;

static void print_message(FILE *file, const ProtobufCMessage *message);

/* "/gabion.Meta/GetAttr" is described by rpc_meta_get_attr. */
static const struct rpc_method *find_method(const struct message *sent)
{
    char name[2 * METHOD_SIZE] = "rpc";
    size_t n = strlen(name);

    for (const char *c = sent->method + strlen("/gabion."); *c != '\0'; c++) {
        if (isupper((unsigned char)*c)) {
            name[n++] = '_';
        }
        if (*c != '/') {
            name[n++] = (char)tolower((unsigned char)*c);
        }
    }
    return process_symbol(sent->from->process, name);
}

int message_error(const struct message *sent)
{
    const uint8_t *bytes = GRPC_SLICE_START_PTR(sent->bytes);
    const struct rpc_method *method =
        GRPC_SLICE_LENGTH(sent->bytes) >= 2 && bytes[0] == FIRST_INTEGER
            ? find_method(sent)
            : nullptr;

    return method != nullptr && method->reply_type != nullptr &&
                   strcmp(method->reply_type->fields[0].name, "error") == 0
               ? bytes[1]
               : 0;
}

static size_t size_of(ProtobufCType type)
{
    switch (type) {
    case PROTOBUF_C_TYPE_BYTES:
        return sizeof(ProtobufCBinaryData);
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE:
        return sizeof(void *);
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
    case PROTOBUF_C_TYPE_DOUBLE:
        return sizeof(uint64_t);
    default:
        return sizeof(uint32_t);
    }
}

static void print_bytes(FILE *file, const ProtobufCBinaryData *bytes)
{
    bool is_text = bytes->len > 0 && bytes->len <= NAME_SIZE_MAX;

    for (size_t i = 0; is_text && i < bytes->len; i++) {
        is_text = isprint(bytes->data[i]);
    }
    if (is_text) {
        (void)fprintf(file, "\"%.*s\"", (int)bytes->len, bytes->data);
    } else if (bytes->len == ID_SIZE) {
        for (size_t i = 0; i < ID_SIZE; i++) {
            (void)fprintf(file, "%s%02x", i == ID_SIZE / 2 ? "-" : "",
                          bytes->data[i]);
        }
    } else {
        (void)fprintf(file, "<%zu bytes>", bytes->len);
    }
}

static void print_value(FILE *file, ProtobufCType type, const void *value)
{
    if (type == PROTOBUF_C_TYPE_MESSAGE) {
        print_message(file, *(ProtobufCMessage *const *)value);
    } else if (type == PROTOBUF_C_TYPE_BYTES) {
        print_bytes(file, value);
    } else if (type == PROTOBUF_C_TYPE_STRING) {
        (void)fprintf(file, "\"%s\"", *(char *const *)value);
    } else if (size_of(type) == sizeof(int64_t)) {
        (void)fprintf(file, "%" PRId64, *(const int64_t *)value);
    } else {
        (void)fprintf(file, "%" PRId32, *(const int32_t *)value);
    }
}

static bool is_set(const char *base, const ProtobufCFieldDescriptor *field)
{
    static const char zeros[sizeof(ProtobufCBinaryData)];
    const void *value = base + field->offset;

    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        return *(const uint32_t *)(base + field->quantifier_offset) ==
               field->id;
    }
    return memcmp(value, zeros, size_of(field->type)) != 0 &&
           (field->type != PROTOBUF_C_TYPE_STRING ||
            **(char *const *)value != '\0') &&
           strcmp(field->name, "cluster") != 0;
}

static void print_message(FILE *file, const ProtobufCMessage *message)
{
    const char *base = (const char *)message;

    (void)fputc('{', file);
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
        const char *values = base + field->offset;
        size_t n;

        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            n = *(const size_t *)(base + field->quantifier_offset);
            values = *(char *const *)values;
        } else {
            n = is_set(base, field);
        }
        for (size_t j = 0; j < n; j++) {
            (void)fprintf(file, j == 0 ? " %s=" : ",%.0s", field->name);
            print_value(file, field->type, values + j * size_of(field->type));
        }
    }
    (void)fputs(" }", file);
}

void message_trace(const struct message *sent)
{
    const struct connection *connection = sent->from->connection;
    const struct rpc_method *method =
        sent->has_bytes ? find_method(sent) : nullptr;
    bool is_request = sent->from->side == CLIENT;
    ProtobufCMessage *message = nullptr;
    char text[TEXT_MAX + 1] = "";
    FILE *file = fmemopen(text, TEXT_MAX, "w");

    assert(file != nullptr);
    if (method != nullptr && method->request_type != nullptr) {
        message = protobuf_c_message_unpack(
            is_request ? method->request_type : method->reply_type, nullptr,
            GRPC_SLICE_LENGTH(sent->bytes), GRPC_SLICE_START_PTR(sent->bytes));
    }
    if (message != nullptr) {
        print_message(file, message);
        protobuf_c_message_free_unpacked(message, nullptr);
    } else if (sent->status != GRPC_STATUS_OK) {
        (void)fprintf(file, "status %d %.*s", sent->status,
                      (int)GRPC_SLICE_LENGTH(sent->details),
                      GRPC_SLICE_START_PTR(sent->details));
    } else {
        (void)fprintf(file, "<%zu bytes>", GRPC_SLICE_LENGTH(sent->bytes));
    }
    (void)fclose(file);
    trace(TRACE_MESSAGES, "%s#%" PRIu64 " %s %s %s %s %s",
          connection->kind == CONNECTION_EXPRESS ? "express" : "", sent->number,
          connection->ends[CLIENT].process->name, is_request ? "->" : "<-",
          connection->ends[SERVER].process->name,
          sent->method + strlen("/gabion."), text);
}
