// Keeps the host's locale from a library that uses <ctype.h>, as libgit2 does. In Turkish, for
// example, the lower case of "I" is not "i".
#ifndef REPOTXN_STORAGE_OS_C_LOCALE_H_
#define REPOTXN_STORAGE_OS_C_LOCALE_H_

#include <clocale>

namespace repotxn::storage {

// Gives the calling thread the "C" locale for its lifetime. Other threads are unaffected.
class ScopedCLocale {
 public:
  // glibc has a static object for this locale, so nothing is allocated and nothing can fail.
  ScopedCLocale() : outer_(uselocale(newlocale(LC_ALL_MASK, "C", nullptr))) {}
  ~ScopedCLocale() { freelocale(uselocale(outer_)); }
  ScopedCLocale(const ScopedCLocale&) = delete;
  ScopedCLocale& operator=(const ScopedCLocale&) = delete;

 private:
  locale_t outer_;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_OS_C_LOCALE_H_
