// A ReadableFile over bytes in memory, for readers that are given damaged files.
//
// Thread-compatible.
#ifndef REPOTXN_TESTS_OBJECTS_TEXT_FILE_H_
#define REPOTXN_TESTS_OBJECTS_TEXT_FILE_H_

#include "storage/fs/bytes_file.h"

namespace repotxn::testing {

using TextFile = storage::BytesFile;

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_OBJECTS_TEXT_FILE_H_
