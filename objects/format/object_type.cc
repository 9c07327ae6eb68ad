#include "objects/object_type.h"

namespace repotxn::objects {

absl::string_view ObjectTypeName(ObjectType type) {
  switch (type) {
    case ObjectType::kCommit:
      return "commit";
    case ObjectType::kTree:
      return "tree";
    case ObjectType::kBlob:
      return "blob";
    case ObjectType::kTag:
      return "tag";
  }
  return "unknown";
}

absl::StatusOr<ObjectType> ParseObjectType(absl::string_view name) {
  for (ObjectType type :
       {ObjectType::kCommit, ObjectType::kTree, ObjectType::kBlob, ObjectType::kTag}) {
    if (name == ObjectTypeName(type)) return type;
  }
  return absl::InvalidArgumentError("unknown object type");
}

ObjectId EmptyTree(ObjectFormat format) {
  // Every object lookup asks for it.
  static const ObjectId sha1 = *ObjectId::FromHex("4b825dc642cb6eb9a060e54bf8d69288fbee4904");
  static const ObjectId sha256 =
      *ObjectId::FromHex("6ef19b41225c5369f1c104d45d8d85efa9b057b53b14b4b9b939dd74decc5321");
  return format == ObjectFormat::kSha1 ? sha1 : sha256;
}

}  // namespace repotxn::objects
