// The public path of this header.
#include "services/replica/membership.h"  // IWYU pragma: export
