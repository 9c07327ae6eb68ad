#include "cluster/node/address_book.h"

#include <string>

#include "nlohmann/json.hpp"
#include "storage/status_macros.h"
#include "storage/text/json_reader.h"
#include "txn/format/layout.h"

namespace repotxn::cluster {
namespace {

constexpr int64_t kAddressBookBytesMax = 1 << 20;
constexpr const char* kAddressBookName = "ADDRESSES";

}  // namespace

AddressBook ReadAddressBook(storage::FileSystem& fs) {
  const auto file = storage::ReadJson(
      storage::ReadFile(fs, txn::layout::Metadata() / kAddressBookName, kAddressBookBytesMax)
          .value_or(""),
      {.depth_max = 2});
  AddressBook book;
  if (!file.has_value() || !file->is_object()) return book;
  for (const auto& [key, node] : file->items()) {
    const auto name = wal::NodeName::Parse(key);
    const auto peer = node.find("peer");
    const auto url = node.find("url");
    if (name.ok() && peer != node.end() && peer->is_string() && url != node.end() &&
        url->is_string()) {
      book[*name] = {peer->get<std::string>(), url->get<std::string>()};
    }
  }
  return book;
}

absl::Status WriteAddressBook(storage::FileSystem& fs, const AddressBook& book) {
  auto file = nlohmann::ordered_json::object();
  for (const auto& [name, node] : book) {
    file[std::string(name.text())] = {{"peer", node.peer}, {"url", node.url}};
  }
  // An announced address is another node's text, which need not be UTF-8.
  const std::string text = file.dump(1, ' ', false, nlohmann::json::error_handler_t::replace);
  const storage::StorePath temporary = txn::layout::Staging() / kAddressBookName;
  REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(fs, temporary, text + "\n"));
  REPOTXN_RETURN_IF_ERROR(fs.Rename(temporary, txn::layout::Metadata() / kAddressBookName));
  return fs.SyncDirectory(txn::layout::Metadata());
}

}  // namespace repotxn::cluster
