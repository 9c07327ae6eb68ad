// The part of git_child.h that judges a repository's configuration.
#include <algorithm>
#include <cctype>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/config/config_rules.h"
#include "objects/error_detail.h"
#include "objects/git_child.h"

namespace repotxn::objects {
namespace {

// Each entry copies its section name. Git knows none this long, so a longer one is cut.
constexpr size_t kSectionBytesMax = 256;
constexpr int kEnd = -1;

// Walks a configuration file: sections and keys, case folded; values are read over.
class ConfigScanner {
 public:
  explicit ConfigScanner(absl::string_view text, const ConfigVisitor* visit = nullptr)
      : text_(text), visit_(visit) {
    // A byte order mark is skipped, as Git does.
    if (absl::StartsWith(text_, "\xef\xbb\xbf")) at_ = 3;
  }

  absl::Status Scan(bool checks_only_syntax = false) {
    for (int c = Next(); c != kEnd; c = Next()) {
      bool is_sound = true;
      if (c == '#' || c == ';') {
        SkipLine();
      } else if (c == '[') {
        is_sound = ScanSection();
        if (is_sound && !checks_only_syntax && (section_ == "include" || section_ == "includeif")) {
          return Fault(WithDetail(absl::FailedPreconditionError("configuration includes another file"), "section", section_));
        }
      } else if (!IsBlank(c) && c != '\n') {
        is_sound = ScanKey(c);
        if (is_sound && !checks_only_syntax && IsRefusedKey()) {
          return Fault(absl::FailedPreconditionError("configuration has an unsupported setting"));
        }
        is_sound = is_sound && ScanValue();
        if (is_sound && visit_ != nullptr) {
          (*visit_)(header_, {section_, has_subsection_, key_, value_, has_value_, line_});
        }
      }
      if (!is_sound) return Fault(absl::InvalidArgumentError("configuration is malformed"));
    }
    return absl::OkStatus();
  }

 private:
  static bool IsBlank(int c) {
    return c == ' ' || c == '\t' || c == '\r';
  }
  static bool IsKeyByte(int c) { return c != kEnd && (absl::ascii_isalnum(Byte(c)) || c == '-'); }
  static unsigned char Byte(int c) { return static_cast<unsigned char>(c); }

  absl::Status Fault(absl::Status status) const {
    return WithDetail(std::move(status), "line", absl::StrCat(line_));
  }

  int Peek() const {
    if (at_ >= text_.size()) return kEnd;
    if (text_[at_] == '\r' && at_ + 1 < text_.size() && text_[at_ + 1] == '\n') return '\n';
    return Byte(text_[at_]);
  }
  int Next() {
    // The line of what was returned last, so that a fault names the line it is on.
    if (is_line_over_) ++line_;
    const int c = Peek();
    is_line_over_ = c == '\n';
    if (c == kEnd) return c;
    at_ += text_[at_] == '\r' && c == '\n' ? 2 : 1;
    return c;
  }

  void SkipLine() {
    while (Peek() != kEnd && Next() != '\n') {
    }
  }

  // Behind '['. Of `[a.b]`, the old form, the part before the dot is the section.
  bool ScanSection() {
    section_.clear();
    int c = Next();
    for (; IsKeyByte(c) || c == '.'; c = Next()) {
      section_.push_back(static_cast<char>(absl::ascii_tolower(Byte(c))));
    }
    if (section_.empty()) return false;
    has_subsection_ = c != ']' || absl::StrContains(section_, '.');
    header_ = section_;
    section_.resize(std::min({section_.size(), section_.find('.'), kSectionBytesMax}));
    if (c == ']') return true;
    if (!IsBlank(c)) return false;
    while (IsBlank(c)) c = Next();
    if (c != '"') return false;
    header_.push_back('.');
    for (c = Next(); c != '"'; c = Next()) {
      if (c == '\\') c = Next();
      if (c == kEnd || c == '\n') return false;
      header_.push_back(static_cast<char>(c));
    }
    return Next() == ']';
  }

  bool ScanKey(int first) {
    key_.clear();
    if (section_.empty() || !absl::ascii_isalpha(Byte(first))) return false;
    key_.push_back(static_cast<char>(absl::ascii_tolower(Byte(first))));
    while (IsKeyByte(Peek())) key_.push_back(static_cast<char>(absl::ascii_tolower(Byte(Next()))));
    return true;
  }

  // Fills value_: without quotes, with escapes undone, without blanks at both ends; "true" when
  // there is no '='.
  bool ScanValue() {
    value_ = "true";
    while (Peek() == ' ' || Peek() == '\t') Next();
    has_value_ = Peek() != kEnd && Peek() != '\n';
    if (!has_value_) return true;
    if (Next() != '=') return false;
    value_.clear();
    size_t kept = 0;  // bytes of value_ that are no blanks at its end
    bool is_quoted = false;
    for (int c = Next(); c != kEnd && c != '\n'; c = Next()) {
      if (!is_quoted && (c == '#' || c == ';')) {
        SkipLine();
        break;
      }
      if (!IsBlank(c)) kept = value_.size();
      if (c == '"') {
        is_quoted = !is_quoted;
        continue;
      }
      if (!is_quoted && IsBlank(c)) {
        if (!value_.empty()) value_.push_back(static_cast<char>(c));
        continue;
      }
      if (c == '\\') {
        c = Next();
        if (c == kEnd || !absl::StrContains("\ntbn\"\\", static_cast<char>(c))) return false;
        if (c == '\n') continue;
        c = c == 't' ? '\t' : c == 'b' ? '\b' : c == 'n' ? '\n' : c;
      }
      value_.push_back(static_cast<char>(c));
      kept = value_.size();
    }
    value_.resize(kept);
    return !is_quoted;
  }

  bool IsRefusedKey() const {
    // Promisor repositories are not supported: a missing object is taken for one to be fetched.
    if (section_ == "extensions") return key_ == "partialclone";
    if (section_ == "remote") return key_ == "promisor" || key_ == "partialclonefilter";
    // Cannot be switched off from outside: any value that is set is run.
    return section_ == "core" && key_ == "alternaterefscommand";
  }

  const absl::string_view text_;
  size_t at_ = 0;
  int line_ = 1;
  bool is_line_over_ = false;
  std::string section_;
  std::string header_;
  std::string key_;
  std::string value_;
  bool has_subsection_ = false;
  bool has_value_ = false;
  const ConfigVisitor* const visit_;
};

}  // namespace

absl::Status CheckRepositoryConfig(absl::string_view text) { return ConfigScanner(text).Scan(); }

absl::Status VisitConfigEntries(absl::string_view text, const ConfigVisitor& visit, bool checks_only_syntax) {
  return ConfigScanner(text, &visit).Scan(checks_only_syntax);
}

absl::StatusOr<std::vector<ConfigEntry>> ParseConfigEntries(absl::string_view text) {
  std::vector<ConfigEntry> entries;
  const auto add = [&entries](absl::string_view, const ConfigEntry& entry) { entries.push_back(entry); };
  if (absl::Status scanned = VisitConfigEntries(text, add); !scanned.ok()) return scanned;
  return entries;
}

}  // namespace repotxn::objects
