/* What the files of meta_model.h share. */
#pragma once

#include "tests/lib/meta_model.h"

/* The result is this errno, which is returned. */
int model_refuse(struct model_result *result, int error);

/* Add the attributes to the result. */
void model_answer(struct model_result *result, const struct model_inode *inode);

/* Ops, as model_apply() does them. */
void model_set_attr(struct model *model,
                    const Gabion__Op *op,
                    struct model_result *result);
void model_note_reads(struct model *model,
                      const Gabion__Op *op,
                      struct model_result *result);
void model_commit_writes(struct model *model,
                         const Gabion__Op *op,
                         struct model_result *result);
void model_allocate(struct model *model,
                    const Gabion__Op *op,
                    struct model_result *result);
void model_clone(struct model *model,
                 const Gabion__Op *op,
                 struct model_result *result);

void model_take_lease(struct model *model,
                      const Gabion__Op *op,
                      struct model_result *result);
void model_give_leases(struct model *model,
                       const Gabion__Op *op,
                       struct model_result *result);

void model_move(struct model *model, const Gabion__MoveExtents *body);

/* The inode to be changed, or NULL with the error in the result. */
struct model_inode *model_target(struct model *model,
                                 const Gabion__Op *op,
                                 uint64_t ino,
                                 struct model_result *result);

/* Make the name refer to `ino`, or remove it if that is 0. */
void model_set_entry(struct model *model,
                     const Gabion__Op *op,
                     struct model_inode *directory,
                     const ProtobufCBinaryData *name,
                     uint64_t ino);

/* The inode has lost a name. Add it to the result; it may be freed. */
void model_drop_link(struct model *model,
                     const Gabion__Op *op,
                     struct model_inode *inode,
                     struct model_result *result);

/* Take an orphan off the list of orphans. */
void model_forget_orphan(struct model *model, struct model_inode *inode);

/* CreateDraft, Publish, Remove and Annotate (meta_model_whole.c). */
void model_whole(struct model *model,
                 const Gabion__Op *op,
                 struct model_result *result);
void model_set_annotation(struct model_inode *inode,
                          const ProtobufCBinaryData *annotation);
