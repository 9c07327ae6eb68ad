#include "refs/ref_value.h"

#include "absl/status/status.h"
#include "storage/base/check.h"
#include "wal/operation.h"

namespace repotxn::refs {
namespace {

absl::Status Malformed() { return absl::DataLossError("malformed ref value in a log entry"); }

}  // namespace

RefValue RefValue::Object(const ObjectId& oid, const ObjectId& peeled) {
  RefValue value;
  if (oid.empty()) return value;
  if (oid.IsZero()) return Absent();
  REPOTXN_DCHECK(peeled.empty() || (peeled.format() == oid.format() && !peeled.IsZero()));
  value.value_ = Ids{oid, peeled};
  return value;
}

RefValue RefValue::Symbolic(RefName target) {
  REPOTXN_DCHECK(!target.IsHead());
  RefValue value;
  value.value_ = std::move(target);
  return value;
}

bool RefValue::SameAs(const RefValue& other) const {
  if (is_object() && other.is_object()) return oid() == other.oid();
  return value_ == other.value_;
}

std::string RefValue::ToString() const {
  if (is_object()) return oid().ToHex();
  if (is_symbolic()) return "ref: " + target().text();
  return "absent";
}

wal::LoggedRefValue RefValue::ToLogged() const {
  using LoggedKind = wal::LoggedRefValue::Kind;
  if (const Ids* ids = std::get_if<Ids>(&value_)) {
    return {LoggedKind::kObject, std::string(ids->oid.bytes()),
            ids->peeled.empty() ? std::string() : std::string(ids->peeled.bytes())};
  }
  if (is_symbolic()) return {LoggedKind::kSymbolic, target().text(), std::string()};
  return {};
}

absl::StatusOr<RefValue> RefValue::FromLogged(const wal::LoggedRefValue& logged) {
  switch (logged.kind) {
    case wal::LoggedRefValue::Kind::kAbsent:
      if (!logged.bytes.empty() || !logged.peeled.empty()) return Malformed();
      return Absent();
    case wal::LoggedRefValue::Kind::kObject: {
      const auto oid = ObjectId::FromBytes(logged.bytes);
      if (!oid.ok() || oid->IsZero()) return Malformed();
      if (logged.peeled.empty()) return Object(*oid);
      const auto peeled = ObjectId::FromBytes(logged.peeled);
      if (!peeled.ok() || peeled->IsZero() || peeled->format() != oid->format()) {
        return Malformed();
      }
      return Object(*oid, *peeled);
    }
    case wal::LoggedRefValue::Kind::kSymbolic: {
      auto target = RefName::Parse(logged.bytes);
      if (!target.ok() || target->IsHead() || !logged.peeled.empty()) return Malformed();
      return Symbolic(std::move(target).value());
    }
  }
  return Malformed();
}

}  // namespace repotxn::refs
