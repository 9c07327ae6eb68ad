#include "server/cli/base/answer.h"

#include <cstdint>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "storage/base/utf8.h"

namespace repotxn::cli {
namespace {

void WriteList(std::ostream& out, absl::string_view kind, const std::vector<txn::VerifyFinding>& findings) {
  for (const txn::VerifyFinding& finding : findings) {
    out << kind << " [" << Printable(finding.check) << "] " << Printable(finding.subject) << ": "
        << Printable(finding.text) << "\n";
  }
}

// C0 and C1 controls, line and paragraph separators, and bidirectional overrides and isolates.
bool ControlsDisplay(uint32_t code) {
  return code < 0x20 || (code >= 0x7f && code <= 0x9f) || (code >= 0x2028 && code <= 0x202e) ||
         (code >= 0x2066 && code <= 0x2069);
}

std::string EscapeUnsafe(absl::string_view text, absl::string_view kept) {
  std::string safe;
  while (!text.empty()) {
    const storage::Utf8Character next = storage::FirstCharacter(text);
    const bool is_safe = next.is_valid && (!ControlsDisplay(next.code) || absl::StrContains(kept, text[0]));
    for (const char c : text.substr(0, next.size)) {
      if (is_safe) {
        safe += c;
      } else {
        absl::StrAppendFormat(&safe, "\\x%02x", static_cast<unsigned char>(c));
      }
    }
    text.remove_prefix(next.size);
  }
  return safe;
}

}  // namespace

void WriteJson(std::ostream& out, const Json& document) {
  // The library escapes only C0 controls. The others can occur only within strings.
  const std::string text = admin::JsonText(document, 2);
  std::string safe;
  for (absl::string_view rest = text; !rest.empty();) {
    const storage::Utf8Character next = storage::FirstCharacter(rest);
    if (next.code >= 0x7f && ControlsDisplay(next.code)) {
      absl::StrAppendFormat(&safe, "\\u%04x", uint32_t{next.code});
    } else {
      safe.append(rest.data(), next.size);
    }
    rest.remove_prefix(next.size);
  }
  out << safe;
}

Json ErrorToJson(const absl::Status& status) {
  Json error;
  error["code"] = absl::AsciiStrToLower(absl::StatusCodeToString(status.code()));
  error["message"] = std::string(status.message().data(), status.message().size());
  return error;
}

void WriteFindings(std::ostream& out, const txn::VerifyReport& report) {
  WriteList(out, "wrong", report.findings);
  WriteList(out, "note ", report.notes);
  std::string looked;
  for (const auto& [check, count] : report.examined) {
    absl::StrAppend(&looked, looked.empty() ? "" : ", ", check, " ", count);
  }
  out << "looked at: " << Printable(looked) << "\n";
  if (report.is_healthy()) {
    out << "everything is fine\n";
  } else {
    const size_t count = report.findings.size();
    out << count << (count == 1 ? " thing is" : " things are") << " wrong\n";
  }
}

std::string Printable(const std::string& text) { return EscapeUnsafe(text, ""); }
std::string PrintableLines(const std::string& text) { return EscapeUnsafe(text, "\n\t"); }

}  // namespace repotxn::cli
