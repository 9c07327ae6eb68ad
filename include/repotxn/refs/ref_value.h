// What a ref holds: nothing, an object id (with the peeled id of an annotated tag), or the name of
// another ref.
//
// Value type. Thread-compatible.
#ifndef REPOTXN_REFS_REF_VALUE_H_
#define REPOTXN_REFS_REF_VALUE_H_

#include <string>
#include <utility>
#include <variant>

#include "../refs/ref_name.h"
#include "../storage/object_id.h"
#include "absl/status/statusor.h"

namespace repotxn::wal {
struct LoggedRefValue;
}  // namespace repotxn::wal

namespace repotxn::refs {

class RefValue {
 public:
  // Unset.
  RefValue() = default;
  static RefValue Absent() {
    RefValue value;
    value.value_ = None{true};
    return value;
  }
  // The zero id gives Absent(), as in Git's protocol, and an empty id an unset value. `peeled` is
  // what an annotated tag finally names; no id for everything else.
  static RefValue Object(const ObjectId& oid, const ObjectId& peeled = ObjectId());
  // A symbolic ref. `target` lies below refs/ (REPOTXN_DCHECK); it need not exist.
  static RefValue Symbolic(RefName target);

  bool is_absent() const { return std::holds_alternative<None>(value_); }
  // An unset value equals Absent(), but cannot delete a ref, because nobody has asked for that.
  bool is_unset() const { return is_absent() && !std::get<None>(value_).is_stated; }
  bool is_object() const { return std::holds_alternative<Ids>(value_); }
  bool is_symbolic() const { return std::holds_alternative<RefName>(value_); }

  // The id; no id when the ref is not an object ref.
  ObjectId oid() const { return is_object() ? std::get<Ids>(value_).oid : ObjectId(); }
  // The peeled id; no id when there is none or it is not known.
  ObjectId peeled() const { return is_object() ? std::get<Ids>(value_).peeled : ObjectId(); }
  // Requires is_symbolic().
  const RefName& target() const { return std::get<RefName>(value_); }

  // Equality of what the ref names; the peeled id follows from it and is not compared.
  bool SameAs(const RefValue& other) const;
  // For messages: "absent", the hex id, or "ref: <target>".
  std::string ToString() const;

  wal::LoggedRefValue ToLogged() const;
  // Judges bytes of a log entry: id lengths, the zero id, the target's name. kDataLoss when
  // malformed.
  static absl::StatusOr<RefValue> FromLogged(const wal::LoggedRefValue& logged);

  friend bool operator==(const RefValue&, const RefValue&) = default;

 private:
  struct Ids {
    ObjectId oid, peeled;
    friend bool operator==(const Ids&, const Ids&) = default;
  };
  struct None {
    bool is_stated;
    friend bool operator==(const None&, const None&) { return true; }
  };
  std::variant<None, Ids, RefName> value_;
};

// A ref with its value, as listings give it.
struct NamedRef {
  RefName name;
  RefValue value;

  friend bool operator==(const NamedRef&, const NamedRef&) = default;
};

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_REF_VALUE_H_
