// The public path of this header.
#include "services/replica/replica_comparison.h"  // IWYU pragma: export
