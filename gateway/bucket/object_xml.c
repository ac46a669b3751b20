#include "gateway/bucket/object_xml.h"

#include "gateway/access/access.h"
#include "gateway/object/metadata.h"
#include "gateway/object/storage_class.h"

static void add_checksum(struct xml_writer *xml,
                         const struct s3_checksum *checksum)
{
    if (checksum->algorithm != S3_CHECKSUM_NONE) {
        xml_add(xml, "ChecksumAlgorithm",
                s3_checksum_name(checksum->algorithm));
        xml_add(xml, "ChecksumType", metadata_checksum_type(checksum));
    }
}

static void add_owner(struct object_xml *out, uint64_t owner)
{
    if (out->owner_name == nullptr || out->owner != owner) {
        out->owner = owner;
        out->owner_name = access_owner_name(out->request, owner);
    }
    access_write_owner(out->xml, "Owner", out->owner_name);
}

void object_xml_add(struct object_xml *out,
                    const char *key,
                    const struct object *object)
{
    struct xml_writer *xml = out->xml;

    page_add_key(xml, out->query, "Key", key);
    xml_add_date(xml, "LastModified", object->mtime_ns);
    if (!object->is_delete_marker) {
        xml_add(xml, "ETag", object->etag);
        add_checksum(xml, &object->checksum);
        xml_add_number(xml, "Size", object->size);
        xml_add(xml, "StorageClass", storage_class_name(object->storage_class));
    }
    if (out->has_owners) {
        add_owner(out, object->owner);
    }
}
