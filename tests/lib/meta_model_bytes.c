/* What ops do to the bytes of files. */
#include <errno.h>
#include <sys/stat.h>

#include <check.h>

#include "common/object_id.h"
#include "tests/lib/meta_model_internal.h"

/* What the bytes say about the inode. */
static void recount_bytes(struct model_inode *inode)
{
    inode->attr.allocated = 0;
    for (size_t i = 0; i < MODEL_FILE_MAX; i++) {
        inode->attr.allocated += inode->bytes[i].covered;
    }
}

static void clear_bytes(struct model_inode *inode, uint64_t from, uint64_t to)
{
    for (uint64_t i = from; i < to && i < MODEL_FILE_MAX; i++) {
        inode->bytes[i] = (struct model_byte){ 0 };
    }
    recount_bytes(inode);
}

static int regular_error(const struct model_inode *inode, int other)
{
    if (S_ISREG(inode->attr.mode)) {
        return 0;
    }
    return S_ISDIR(inode->attr.mode) ? EISDIR : other;
}

/* Everything but the size. */
static void set_plain(struct model_inode *inode, const Gabion__SetAttr *body)
{
    if ((body->valid & 1) != 0) {
        inode->attr.mode = (inode->attr.mode & S_IFMT) | (body->mode & 07777u);
    }
    if ((body->valid & 2) != 0) {
        inode->attr.uid = body->uid;
    }
    if ((body->valid & 4) != 0) {
        inode->attr.gid = body->gid;
    }
    if ((body->valid & 16) != 0) {
        inode->attr.atime_ns = body->atime_ns;
    }
    if ((body->valid & 32) != 0) {
        inode->attr.mtime_ns = body->mtime_ns;
    }
    if ((body->valid & 64) != 0) {
        inode->attr.policy = body->policy;
    }
}

void model_set_attr(struct model *model,
                    const Gabion__Op *op,
                    struct model_result *result)
{
    const Gabion__SetAttr *body = op->set_attr;
    struct model_inode *inode = model_target(model, op, body->ino, result);

    if (inode == NULL) {
        return;
    }
    if ((body->valid & 64) != 0 && regular_error(inode, EINVAL) == EINVAL) {
        (void)model_refuse(result, EINVAL);
        return;
    }
    if ((body->valid & 8) != 0) {
        int error = regular_error(inode, EINVAL);

        if (error != 0) {
            (void)model_refuse(result, error);
            return;
        }
        inode->attr.data_version += body->size != inode->attr.size;
        inode->attr.size = body->size;
        inode->attr.mtime_ns = op->now_ns;
        clear_bytes(inode, body->size, MODEL_FILE_MAX);
    }
    set_plain(inode, body);
    if (body->valid != 0) {
        inode->attr.ctime_ns = op->now_ns;
    }
    model_answer(result, inode);
}

void model_note_reads(struct model *model,
                      const Gabion__Op *op,
                      struct model_result *result)
{
    const Gabion__NoteReads *body = op->note_reads;

    (void)result;
    for (size_t i = 0; i < body->n_ino; i++) {
        struct model_inode *inode = model_inode(model, body->ino[i]);

        if (inode != NULL && inode->attr.atime_ns < body->atime_ns[i] &&
            inode->attr.ctime_ns < body->atime_ns[i]) {
            inode->attr.atime_ns = body->atime_ns[i];
        }
    }
}

size_t model_object(const struct model *model, const struct object_id *id)
{
    size_t i = 0;

    while (i < model->n_objects && (model->objects[i].session != id->session ||
                                    model->objects[i].serial != id->serial)) {
        i++;
    }
    return i;
}

/* Index of the object, which is added when it is new. */
static size_t object_index(struct model *model, const Gabion__ObjectInfo *info)
{
    struct object_id id;
    size_t i;

    object_id_decode(info->id.data, &id);
    i = model_object(model, &id);
    if (i < model->n_objects) {
        return i;
    }
    ck_assert_uint_lt(model->n_objects, MODEL_OBJECTS_MAX);
    model->objects[model->n_objects] = (struct model_object){
        .session = id.session, .serial = id.serial, .size = info->size
    };
    return model->n_objects++;
}

static void write_extent(struct model_inode *inode,
                         const Gabion__Extent *extent,
                         const struct model *model,
                         size_t object)
{
    for (uint64_t i = 0; i < extent->length; i++) {
        struct model_byte *byte = &inode->bytes[extent->offset + i];

        byte->covered = 1;
        if (extent->object == 0) {
            byte->object = byte->at = 0;
            byte->value = extent->data.data[i];
        } else {
            byte->object = (uint32_t)object + 1;
            byte->at = (uint32_t)(extent->object_offset + i);
            byte->value = model_object_byte(model->objects[object].session,
                                            model->objects[object].serial,
                                            extent->object_offset + i);
        }
    }
}

/* The op is well-formed and its objects are new: that is the generator's part.
 */
void model_commit_writes(struct model *model,
                         const Gabion__Op *op,
                         struct model_result *result)
{
    const Gabion__CommitWrites *body = op->commit_writes;

    for (size_t i = 0; i < body->n_file; i++) {
        struct model_inode *inode = model_inode(model, body->file[i]->ino);
        int error = inode != NULL ? regular_error(inode, EINVAL) : 0;

        if (inode != NULL && inode->lease != 0 && inode->lease != op->session) {
            error = EINPROGRESS;
        }
        if (error != 0) {
            (void)model_refuse(result, error);
            return;
        }
    }
    for (size_t i = 0; i < body->n_object; i++) {
        (void)object_index(model, body->object[i]);
    }
    for (size_t i = 0; i < body->n_file; i++) {
        const Gabion__FileWrite *file = body->file[i];
        struct model_inode *inode = model_inode(model, file->ino);
        uint64_t end = file->end;

        if (inode == NULL) {
            gabion__attr__init(&result->attr[result->n_attr++]);
            continue;
        }
        for (size_t j = 0; j < file->n_extent; j++) {
            const Gabion__Extent *extent = file->extent[j];

            write_extent(
                inode, extent, model,
                extent->object == 0
                    ? 0
                    : object_index(model, body->object[extent->object - 1]));
            if (extent->offset + extent->length > end) {
                end = extent->offset + extent->length;
            }
        }
        inode->attr.data_version +=
            file->n_extent > 0 || end > inode->attr.size;
        if (end > inode->attr.size) {
            inode->attr.size = end;
        }
        recount_bytes(inode);
        if (file->set != NULL) {
            set_plain(inode, file->set);
        }
        if (file->ctime_ns > inode->attr.ctime_ns) {
            inode->attr.ctime_ns = file->ctime_ns;
        }
        if (file->mtime_ns != 0) {
            inode->attr.mtime_ns = file->mtime_ns;
        }
        model_answer(result, inode);
    }
}

static void touch(struct model_inode *inode, int64_t now_ns)
{
    inode->attr.data_version++;
    inode->attr.mtime_ns = inode->attr.ctime_ns = now_ns;
}

void model_allocate(struct model *model,
                    const Gabion__Op *op,
                    struct model_result *result)
{
    const Gabion__Allocate *body = op->allocate;
    struct model_inode *inode = model_target(model, op, body->ino, result);
    uint64_t end = body->offset + body->length;
    int error;

    if (inode == NULL) {
        return;
    }
    error = body->how < 1 || body->how > 4 || body->length == 0
                ? EINVAL
                : regular_error(inode, ENODEV);
    if (error != 0) {
        (void)model_refuse(result, error);
        return;
    }
    if (body->how != 1) {
        clear_bytes(inode, body->offset, end);
    }
    if ((body->how == 1 || body->how == 4) && end > inode->attr.size) {
        inode->attr.size = end;
    }
    touch(inode, op->now_ns);
    model_answer(result, inode);
}

void model_clone(struct model *model,
                 const Gabion__Op *op,
                 struct model_result *result)
{
    const Gabion__Clone *body = op->clone;
    struct model_inode *source = model_target(model, op, body->source, result);
    struct model_inode *inode =
        source != NULL ? model_target(model, op, body->ino, result) : NULL;
    uint64_t length = body->length;
    int error;

    if (inode == NULL) {
        return;
    }
    error = regular_error(source, EINVAL);
    error = error != 0 ? error : regular_error(inode, EINVAL);
    if (error == 0 && source->attr.policy != inode->attr.policy) {
        error = EOPNOTSUPP;
    }
    if (error != 0) {
        (void)model_refuse(result, error);
        return;
    }
    if (body->source_offset >= source->attr.size) {
        length = 0;
    } else if (length > source->attr.size - body->source_offset) {
        length = source->attr.size - body->source_offset;
    }
    if (source == inode && body->source_offset < body->offset + length &&
        body->offset < body->source_offset + length) {
        (void)model_refuse(result, EINVAL);
        return;
    }
    if (length > 0) {
        for (uint64_t i = 0; i < length; i++) {
            inode->bytes[body->offset + i] =
                source->bytes[body->source_offset + i];
        }
        if (body->offset + length > inode->attr.size) {
            inode->attr.size = body->offset + length;
        }
        recount_bytes(inode);
        touch(inode, op->now_ns);
    }
    result->length = length;
    model_answer(result, inode);
    model_answer(result, source);
}

/* Bytes that are still where they were copied from are now those of the copy,
 * which begins at `at` of the object. Whether there are any. */
static bool move_piece(struct model_inode *inode,
                       const Gabion__MovedPiece *piece,
                       size_t old,
                       size_t object,
                       uint64_t at)
{
    bool any = false;

    for (uint64_t i = 0; i < piece->length; i++) {
        struct model_byte *byte = &inode->bytes[piece->offset + i];

        if (byte->object == old + 1 && byte->at == piece->old_offset + i) {
            byte->object = (uint32_t)object + 1;
            byte->at = (uint32_t)(at + i);
            any = true;
        }
    }
    return any;
}

void model_move(struct model *model, const Gabion__MoveExtents *body)
{
    size_t object = object_index(model, body->object);
    uint64_t at = 0;
    uint64_t changed = 0; /* inode whose version has grown */

    for (size_t i = 0; i < body->n_piece; i++) {
        const Gabion__MovedPiece *piece = body->piece[i];
        struct model_inode *inode = model_inode(model, piece->ino);
        struct object_id old;

        object_id_decode(body->old[piece->old].data, &old);
        if (inode != NULL &&
            move_piece(inode, piece, model_object(model, &old), object, at) &&
            changed != piece->ino) {
            inode->attr.data_version++;
            changed = piece->ino;
        }
        at += piece->length;
    }
}
