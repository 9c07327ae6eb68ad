# Each <format>_fuzz.cc below fuzz/ defines LLVMFuzzerTestOneInput. With REPOTXN_FUZZ it becomes a libFuzzer
# program; otherwise a part of corpus_replay, which runs fuzz/corpus/<format>/ as an ordinary test.
file(GLOB_RECURSE targets CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*_fuzz.cc)

set(pch repotxn_pch)
if(REPOTXN_RELEASE_TESTS AND NOT REPOTXN_FUZZ)
  # The release build compiles this folder for GCC's warnings, with the flags of the tests.
  # Some variables are used only in debug assertions.
  add_compile_options(-O0 -Wno-unused-variable -Wno-unused-but-set-variable -Wno-unused-parameter
    -Wno-unused-function)
  find_package(GTest REQUIRED)
  link_libraries(GTest::gmock)
  set(pch repotxn_test_pch)
endif()

add_subdirectory(scenario)

if(REPOTXN_FUZZ)
  foreach(source ${targets})
    get_filename_component(name ${source} NAME_WE)
    add_executable(${name} ${source})
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    if(name MATCHES "scenario")
      target_link_libraries(${name} PRIVATE repotxn_scenario repotxn_flags)
      target_link_options(${name} PRIVATE -Wl,--wrap=__sanitizer_weak_hook_memcmp)
    else()
      target_link_libraries(${name} PRIVATE repotxn_cli repotxn_daemon repotxn_s3 repotxn_txn repotxn_flags)
    endif()
    if(name MATCHES "^(repository_stream|reftable_stack)_fuzz$")
      target_link_libraries(${name} PRIVATE repotxn_test_support)
    endif()
    repotxn_use_pch(${name} repotxn_pch)
  endforeach()
else()
  # Conflict scenarios have their own replay program.
  list(FILTER targets EXCLUDE REGEX "/conflict_scenario[^/]*$")
  set(formats "")
  set(unit "")
  foreach(source ${targets})
    get_filename_component(name ${source} NAME_WE)
    string(REPLACE "_fuzz" "" format ${name})
    string(APPEND unit "#define LLVMFuzzerTestOneInput Fuzz_${format}\n#include \"${source}\"\n"
      "#undef LLVMFuzzerTestOneInput\n")
    string(APPEND formats "REPOTXN_FUZZ_FORMAT(${format})\n")
    add_test(NAME Fuzz.${format}.CorpusReplays
      COMMAND corpus_replay ${format} ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${format})
    set_tests_properties(Fuzz.${format}.CorpusReplays PROPERTIES LABELS fuzz TIMEOUT 120)
  endforeach()
  file(CONFIGURE OUTPUT fuzz_formats.inc CONTENT "${formats}")
  # One translation unit, so a name at file level stands in one target only. scripts/lint looks for it in Unity/.
  file(CONFIGURE OUTPUT Unity/targets.cc CONTENT "${unit}")
  add_executable(corpus_replay replay_main.cc ${CMAKE_CURRENT_BINARY_DIR}/Unity/targets.cc)
  set_target_properties(corpus_replay PROPERTIES UNITY_BUILD OFF)
  target_include_directories(corpus_replay PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
  target_link_libraries(corpus_replay PRIVATE repotxn_cli repotxn_daemon repotxn_s3 repotxn_scenario repotxn_flags)
  target_compile_options(corpus_replay PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
  repotxn_use_pch(corpus_replay ${pch})
endif()
