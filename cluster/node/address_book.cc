#include "cluster/node/address_book.h"

#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "cluster/base/json_file.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::cluster {
namespace {

constexpr int64_t kAddressBookBytesMax = 1 << 20;
constexpr const char* kAddressBookName = "ADDRESSES";

// An announced address is another node's text.
std::string QuotedAddress(absl::string_view address) {
  std::string quoted = "\"";
  for (const char c : address) {
    if (absl::ascii_iscntrl(static_cast<unsigned char>(c)) || c == '"' || c == '\\') {
      absl::StrAppendFormat(&quoted, "\\u%04x", static_cast<int>(c));
    } else {
      quoted += c;
    }
  }
  return quoted + "\"";
}

}  // namespace

AddressBook ReadAddressBook(storage::FileSystem& fs) {
  const absl::StatusOr<JsonFileValue> file = ParseJsonFile(
      storage::ReadFile(fs, txn::layout::Metadata() / kAddressBookName, kAddressBookBytesMax)
          .value_or(""));
  AddressBook book;
  if (!file.ok()) return book;
  for (const JsonFileValue& node : file->items) {
    const auto name = wal::NodeName::Parse(node.name);
    const JsonFileValue* const peer = node.Find("peer");
    const JsonFileValue* const url = node.Find("url");
    if (name.ok() && peer != nullptr && url != nullptr) book[*name] = {peer->text, url->text};
  }
  return book;
}

absl::Status WriteAddressBook(storage::FileSystem& fs, const AddressBook& book) {
  const auto describe = [](std::string* out, const AddressBook::value_type& node) {
    absl::StrAppendFormat(out, R"("%s": {"peer": %s, "url": %s})", node.first.text(),
                          QuotedAddress(node.second.peer), QuotedAddress(node.second.url));
  };
  const storage::StorePath temporary = txn::layout::Staging() / kAddressBookName;
  REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(
      fs, temporary, absl::StrCat("{", absl::StrJoin(book, ",\n ", describe), "}\n")));
  REPOTXN_RETURN_IF_ERROR(fs.Rename(temporary, txn::layout::Metadata() / kAddressBookName));
  return fs.SyncDirectory(txn::layout::Metadata());
}

}  // namespace repotxn::cluster
