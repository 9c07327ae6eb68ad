// The public path of this header.
#include "services/replica/store_copy.h"  // IWYU pragma: export
