#include "services/verify/findings.h"

namespace repotxn::txn::verify {
namespace {

Finding Make(absl::string_view check, absl::string_view subject, absl::string_view text) {
  return Finding{
      .check = std::string(check), .subject = std::string(subject), .text = std::string(text)};
}

}  // namespace

void Findings::Looked(absl::string_view check, int64_t count) {
  looked_[std::string(check)] += count;
}

void Findings::Add(absl::string_view check, absl::string_view subject, absl::string_view text) {
  findings_.push_back(Make(check, subject, text));
}

void Findings::AddNote(absl::string_view check, absl::string_view subject, absl::string_view text) {
  notes_.push_back(Make(check, subject, text));
}

void Findings::Merge(const Findings& other, const RepositoryId& id) {
  for (const Finding& finding : other.findings_) findings_.emplace_back(finding).repository = id;
  for (const Finding& note : other.notes_) notes_.emplace_back(note).repository = id;
  for (const auto& [check, count] : other.looked_) Looked(check, count);
}

}  // namespace repotxn::txn::verify
