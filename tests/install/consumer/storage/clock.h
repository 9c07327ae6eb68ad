// An application's header with the same path as one of repotxn's.
#ifndef CONSUMER_STORAGE_CLOCK_H_
#define CONSUMER_STORAGE_CLOCK_H_

inline constexpr bool kIsApplicationClock = true;

#endif  // CONSUMER_STORAGE_CLOCK_H_
