# Chooses the compiler for the tests and fuzzers, before project(): the one in CXX, else Clang 22, else
# CMake's default. Clang builds them faster, and has the thread-safety analysis and libFuzzer.

if(NOT CMAKE_CXX_COMPILER)
  set(REPOTXN_FIRST_CXX "$ENV{CXX}" CACHE INTERNAL "The value of CXX when the compiler was chosen")
  if("$ENV{CXX}" STREQUAL "")
    find_program(repotxn_clang clang++-22 NO_CACHE)
    if(repotxn_clang)
      set(CMAKE_CXX_COMPILER ${repotxn_clang} CACHE FILEPATH "The C++ compiler")
    endif()
  endif()
elseif(NOT "$ENV{CXX}" STREQUAL "" AND NOT "$ENV{CXX}" STREQUAL "${REPOTXN_FIRST_CXX}")
  # CMake reads CXX only once, so the tests would pass with another compiler than the one that was asked for.
  find_program(repotxn_asked "$ENV{CXX}" NO_CACHE)
  if(NOT repotxn_asked STREQUAL CMAKE_CXX_COMPILER)
    message(FATAL_ERROR "CXX is $ENV{CXX}, but ${CMAKE_BINARY_DIR} is configured for ${CMAKE_CXX_COMPILER}: "
      "remove that directory, or unset CXX")
  endif()
endif()
