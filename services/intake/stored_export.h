// The export from which a restore imports one repository. Thread-safe.
#ifndef REPOTXN_SERVICES_INTAKE_STORED_EXPORT_H_
#define REPOTXN_SERVICES_INTAKE_STORED_EXPORT_H_

#include <memory>

#include "absl/status/statusor.h"
#include "txn/export.h"

namespace repotxn::txn {

// Like OpenExport(), but it also works for a repository that Git cannot serve, because of its
// `config` or of an object that Git cannot parse. `store` must be writable and otherwise idle.
absl::StatusOr<std::unique_ptr<RepositoryExport>> OpenStoredExport(Store& store,
                                                                   const RepositoryPath& path,
                                                                   const ExportOptions& options);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_INTAKE_STORED_EXPORT_H_
