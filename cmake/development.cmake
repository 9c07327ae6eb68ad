# Warnings, sanitizers and build tools. Not used when repotxn is a subproject.

include(${CMAKE_CURRENT_LIST_DIR}/unity_by_folder.cmake)

# A build directory keeps its first answer, because a new launcher would compile everything again.
if(NOT DEFINED REPOTXN_CCACHE)
  find_program(REPOTXN_CCACHE ccache)
endif()
if(REPOTXN_CCACHE AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${REPOTXN_CCACHE})
endif()

target_compile_options(repotxn_flags INTERFACE -Wall -Wextra -Wpedantic -Wshadow -Wconversion
  $<$<BOOL:${REPOTXN_WERROR}>:-Werror>)
if(absl_VERSION VERSION_GREATER 20220623)
  # Later releases deprecate names whose replacements the oldest supported one lacks.
  target_compile_options(repotxn_flags INTERFACE -Wno-deprecated-declarations)
else()
  # This release includes <ciso646>, which libstdc++ answers with a #warning.
  target_compile_options(repotxn_flags INTERFACE -Wno-cpp)
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  if(CMAKE_UNITY_BUILD)
    # Collecting garbage takes GCC about a seventh of its time on these large units. Where memory
    # allows, it starts at 2 GiB. The generated code is the same.
    if(NOT DEFINED REPOTXN_SPARE_MEMORY)
      set(jobs bash ${PROJECT_SOURCE_DIR}/scripts/jobs)
      execute_process(COMMAND ${jobs} OUTPUT_VARIABLE usual OUTPUT_STRIP_TRAILING_WHITESPACE)
      execute_process(COMMAND ${jobs} --cores 9999 --mebibytes 5000 OUTPUT_VARIABLE large
        OUTPUT_STRIP_TRAILING_WHITESPACE)
      set(fits OFF)
      # The script answers 1 even if no job fits.
      if(large GREATER 1 AND large GREATER_EQUAL usual)
        set(fits ON)
      endif()
      set(REPOTXN_SPARE_MEMORY ${fits} CACHE BOOL "Let GCC take more memory to compile faster")
    endif()
    if(REPOTXN_SPARE_MEMORY)
      add_compile_options(--param=ggc-min-heapsize=2097152)
    endif()
  endif()
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  # Both compilers have __COUNTER__, which no published standard has yet. libstdc++ asks to unroll loops
  # that Clang cannot unroll once they are instrumented.
  target_compile_options(repotxn_flags INTERFACE -Wthread-safety -Wno-c2y-extensions -Wno-pass-failed)
endif()
if(REPOTXN_TESTING)
  target_compile_definitions(repotxn_flags INTERFACE REPOTXN_TESTING=1)
endif()
if(REPOTXN_SANITIZE)
  add_compile_options(-fsanitize=${REPOTXN_SANITIZE} -fno-omit-frame-pointer)
  if(REPOTXN_SANITIZE MATCHES "undefined")
    add_compile_options(-fno-sanitize-recover=undefined)
    if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND NOT REPOTXN_FUZZ)
      # These checks precede nearly every access. A trap in place of a message saves a sixth of the build.
      add_compile_options(-fsanitize-trap=null,alignment,pointer-overflow,nonnull-attribute)
    endif()
    # UBSan's source locations need millions of relocations, which a PIE applies at every start.
    add_link_options(-no-pie)
  endif()
  if(REPOTXN_QUICK_SANITIZERS AND CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    # The preset `test` searches the same code for warnings.
    add_compile_options(-w)
    if(REPOTXN_SANITIZE MATCHES "address")
      add_compile_options(-fsanitize-address-use-after-return=never)
    endif()
    if(REPOTXN_SANITIZE MATCHES "undefined")
      add_compile_options(-fsanitize-ignorelist=${CMAKE_CURRENT_LIST_DIR}/ubsan_ignorelist.txt)
    endif()
  endif()
  add_link_options(-fsanitize=${REPOTXN_SANITIZE})
endif()
if(REPOTXN_FUZZ)
  if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    message(FATAL_ERROR "The fuzzers need Clang's libFuzzer, but the compiler is ${CMAKE_CXX_COMPILER}: install "
      "clang++-22 or name it in CXX, and remove ${CMAKE_BINARY_DIR}")
  endif()
  # In every object, not only in the targets': a fuzzer that does not see the branches of what it tests is blind.
  add_compile_options(-fsanitize=fuzzer-no-link)
  # Tracing comparisons helps to guess the bytes of a format. It only slows a custom mutator down.
  option(REPOTXN_FUZZ_COMPARISONS "Let libFuzzer trace comparisons" ON)
  if(NOT REPOTXN_FUZZ_COMPARISONS)
    add_compile_options(-fno-sanitize-coverage=trace-cmp,indirect-calls,stack-depth,pc-table
      -fsanitize-coverage-ignorelist=${PROJECT_SOURCE_DIR}/fuzz/scenario/coverage_ignorelist.txt
      -Wno-unused-command-line-argument)
  endif()
endif()
# The faster linker where the compiler can run it; it halves the time of a small change.
include(CheckLinkerFlag)
check_linker_flag(CXX -fuse-ld=lld REPOTXN_CAN_USE_LLD)
# lld cannot read the objects of GCC's link-time optimization.
if(REPOTXN_CAN_USE_LLD AND NOT (CMAKE_INTERPROCEDURAL_OPTIMIZATION AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU"))
  add_link_options(-fuse-ld=lld)
endif()
