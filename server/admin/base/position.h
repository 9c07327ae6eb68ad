// How far a client has to see: the place of an entry in the log, as text.
//
//   <incarnation, 32 hex digits>.<LSN>
//
// Answers to writes tell it, reads may ask for it, on whichever node. LSNs of two incarnations of a store do not compare (after a
// restore numbers are given out again), so a position of another one is refused, and not waited for.
#ifndef REPOTXN_ADMIN_POSITION_H_
#define REPOTXN_ADMIN_POSITION_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/id128.h"
#include "wal/lsn.h"

namespace repotxn::admin {

std::string PositionText(const StoreId& incarnation, wal::Lsn lsn);
// kInvalidArgument: no such text. kFailedPrecondition: of another incarnation than `incarnation`.
absl::StatusOr<wal::Lsn> ParsePosition(absl::string_view text, const StoreId& incarnation);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_POSITION_H_
