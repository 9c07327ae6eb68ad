// The public path of this header.
#include "services/replica/log_restore.h"  // IWYU pragma: export
