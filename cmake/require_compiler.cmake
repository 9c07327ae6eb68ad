# Names the cause at once if the compiler is too old, instead of failing in the middle of the build.

include(CheckCXXSourceCompiles)
block()
  set(CMAKE_TRY_COMPILE_TARGET_TYPE STATIC_LIBRARY)
  set(CMAKE_REQUIRED_QUIET ON)
  # Clang takes its standard library from the GCC that it finds, so that is checked too.
  check_cxx_source_compiles([[
    #include <version>
    #if _GLIBCXX_RELEASE < 16 || (defined(__clang__) && __clang_major__ < 22)
    #error
    #endif]] REPOTXN_COMPILER_IS_CURRENT)
endblock()
if(NOT REPOTXN_COMPILER_IS_CURRENT)
  unset(REPOTXN_COMPILER_IS_CURRENT CACHE)
  message(FATAL_ERROR "repotxn needs GCC 16, or Clang 22 with the libstdc++ of GCC 16, but the compiler is "
    "${CMAKE_CXX_COMPILER} (${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION}). Install one as docs/installing.md "
    "describes, and remove ${CMAKE_BINARY_DIR}")
endif()
