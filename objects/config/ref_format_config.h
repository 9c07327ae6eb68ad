// The ref format that a repository's `config` declares to Git. Pure and thread-safe.
#ifndef REPOTXN_OBJECTS_REF_FORMAT_CONFIG_H_
#define REPOTXN_OBJECTS_REF_FORMAT_CONFIG_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/ref_format.h"

namespace repotxn::objects {

// The last extensions.refStorage, or files if there is none. Errors: those of ParseConfigEntries()
// and ParseRefFormat().
absl::StatusOr<RefFormat> DeclaredRefFormat(absl::string_view config);

// `config` with extensions.refStorage and core.repositoryFormatVersion set for `format`. All other
// lines keep their bytes. For files the extension is removed, because Git 2.39 does not know it.
//
// Errors: those of ParseConfigEntries(); kFailedPrecondition if one of the two settings is written
// in a way that cannot be edited, such as across lines.
absl::StatusOr<std::string> ConfigWithRefFormat(absl::string_view config, RefFormat format);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_REF_FORMAT_CONFIG_H_
