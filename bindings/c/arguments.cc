#include "bindings/c/arguments.h"

#include <algorithm>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "bindings/c/results.h"
#include "storage/base/guarded_call.h"
#include "storage/status_macros.h"

namespace repotxn::capi {
namespace {

// Far above any real structure. A larger size was never initialized.
constexpr size_t kStructureBytesMax = 4096;

}  // namespace

repotxn_error* Call(std::initializer_list<Required> required,
                    absl::FunctionRef<absl::Status()> body) noexcept try {
  Input in;
  for (const Required& one : required) in.Expect(one.is_given, one.name, "a pointer, not NULL");
  return NewError(in.status().ok() ? storage::GuardedCall("the call", body) : in.status());
} catch (...) {
  // Only the making of an error can throw here.
  return OutOfMemory();
}

txn::ByteSource SourceOf(repotxn_read_fn read, void* context) {
  if (read == nullptr) return nullptr;
  return [=](absl::Span<char> buffer) -> absl::StatusOr<size_t> {
    size_t length = 0;
    REPOTXN_RETURN_IF_ERROR(TakeError(read(context, buffer.data(), buffer.size(), &length)));
    if (length <= buffer.size()) return length;
    return absl::InvalidArgumentError("invalid length of a read: expected at most the capacity");
  };
}

txn::ByteSink SinkOf(repotxn_write_fn write, void* context) {
  if (write == nullptr) return nullptr;
  return [=](absl::string_view bytes) { return TakeError(write(context, Borrow(bytes))); };
}

bool Input::Expect(bool holds, const char* name, absl::string_view expected) {
  if (!holds && status_.ok()) {
    status_ = absl::InvalidArgumentError(absl::StrCat("invalid ", name, ": expected ", expected));
  }
  return holds;
}

void Input::CopySized(const char* name, const void* given, void* known, size_t known_size) {
  const size_t size = *static_cast<const size_t*>(given);
  const bool is_size = size > 0 && size % sizeof(size_t) == 0 && size <= kStructureBytesMax;
  if (!Expect(is_size, name, "the sizeof of the structure in its field `size`")) return;
  const absl::string_view bytes(static_cast<const char*>(given), size);
  if (bytes.find_first_not_of('\0', known_size) != absl::string_view::npos) {
    status_.Update(absl::UnimplementedError(
        absl::StrCat("a field of ", name, " needs a later repotxn than ", repotxn_version())));
  }
  std::memcpy(known, given, std::min(size, known_size));
}

std::string Input::Text(const char* name, repotxn_bytes bytes) {
  const absl::Span<const char> text = Array(name, bytes.data, bytes.length);
  return {text.begin(), text.end()};
}

std::vector<std::string> Input::Strings(const char* name, repotxn_strings strings) {
  std::vector<std::string> texts;
  for (const repotxn_bytes& item : Array(name, strings.items, strings.count)) {
    texts.push_back(Text(name, item));
  }
  return texts;
}

ObjectId Input::Oid(const char* name, const repotxn_oid& oid) {
  if (oid.hex[0] == '\0') return {};
  const auto parsed = ObjectId::FromHex({oid.hex, strnlen(oid.hex, sizeof(oid.hex))});
  return Expect(parsed.ok(), name, "an object id of 40 or 64 hex digits") ? *parsed : ObjectId();
}

refs::RefValue Input::RefValue(const char* name, const repotxn_ref_value& value) {
  if (value.target.length == 0) return refs::RefValue::Object(Oid(name, value.oid));
  Expect(value.oid.hex[0] == '\0', name, "an object or a target, not both");
  absl::StatusOr<refs::RefName> target = refs::RefName::Parse(Text(name, value.target));
  status_.Update(target.status());
  if (!target.ok() || !Expect(!target->IsHead(), name, "a target below refs/")) return {};
  return refs::RefValue::Symbolic(*std::move(target));
}

std::vector<ObjectId> Input::Oids(const char* name, repotxn_oids oids) {
  std::vector<ObjectId> ids;
  for (const repotxn_oid& item : Array(name, oids.items, oids.count))
    ids.push_back(Oid(name, item));
  return ids;
}

objects::Identity Input::Identity(const repotxn_identity& who) {
  objects::Identity identity{Text("name", who.name), Text("email", who.email), who.time};
  if (who.timezone.length > 0) identity.timezone = Text("timezone", who.timezone);
  return identity;
}

std::pair<objects::Identity, objects::Identity> Input::Identities(
    const repotxn_identity& author, const repotxn_identity& committer) {
  const bool has_committer = committer.name.length > 0 || committer.email.length > 0;
  return {Identity(author), Identity(has_committer ? committer : author)};
}

ObjectFormat Input::ObjectFormatOf(int32_t format) {
  Expect(format >= 0 && format <= REPOTXN_SHA256, "object format", "SHA-1 or SHA-256");
  return format == REPOTXN_SHA256 ? ObjectFormat::kSha256 : ObjectFormat::kSha1;
}

RefFormat Input::RefFormatOf(int32_t format) {
  Expect(format >= 0 && format <= REPOTXN_REFTABLE, "ref format", "files or reftable");
  return format == REPOTXN_REFTABLE ? RefFormat::kReftable : RefFormat::kFiles;
}

int64_t Input::Number(const char* name, int64_t number, int64_t fallback) {
  Expect(number >= -1, name, "a positive number, 0 for the default, or -1 for none");
  return number == 0 ? fallback : std::max<int64_t>(number, 0);
}

absl::Duration Input::Duration(const char* name, int64_t milliseconds, absl::Duration fallback) {
  return milliseconds == 0 ? fallback : absl::Milliseconds(Number(name, milliseconds, 0));
}

absl::Duration Input::Timeout(int64_t milliseconds, absl::Duration fallback) {
  Expect(milliseconds >= 0, "timeout", "a positive time, or 0 for the default");
  return Duration("timeout", milliseconds, fallback);
}

}  // namespace repotxn::capi
