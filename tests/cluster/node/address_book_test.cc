#include "cluster/node/address_book.h"

#include "gtest/gtest.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/status_matchers.h"
#include "txn/format/layout.h"

namespace repotxn::cluster {
namespace {

TEST(AddressBookTest, ReadsWhatAReleaseWroteAndWritesItAgain) {
  testing::MemoryFileSystem fs;
  ASSERT_OK(fs.MakeDirectory(txn::layout::Metadata()));
  ASSERT_OK(fs.MakeDirectory(txn::layout::Staging()));
  ASSERT_OK(storage::WriteFileSynced(fs, txn::layout::Metadata() / "ADDRESSES",
                                     R"({"a": {"peer": "h:1", "url": "http://h/\u0022\u000a"},
 "b": {"peer": 1, "url": ""}, "c": 1})"));
  for (int round = 0; round < 2; ++round) {
    const AddressBook book = ReadAddressBook(fs);
    ASSERT_EQ(book.size(), 1U);
    EXPECT_EQ(book.begin()->first.text(), "a");
    EXPECT_EQ(book.begin()->second.peer, "h:1");
    EXPECT_EQ(book.begin()->second.url, "http://h/\"\n");
    ASSERT_OK(WriteAddressBook(fs, book));
  }
}

}  // namespace
}  // namespace repotxn::cluster
