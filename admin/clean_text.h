// Aliases for storage/clean_text.h.
#ifndef REPOTXN_ADMIN_CLEAN_TEXT_H_
#define REPOTXN_ADMIN_CLEAN_TEXT_H_

#include "storage/clean_text.h"

namespace repotxn::admin {

using storage::CleanLine;
using storage::CleanText;

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_CLEAN_TEXT_H_
