# The scenario language, the serial model and the driver, and the program repotxn-scenario.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
list(FILTER sources EXCLUDE REGEX "/main\\.cc$")
add_library(repotxn_scenario STATIC ${sources})
target_link_libraries(repotxn_scenario PUBLIC repotxn_txn repotxn_test_support PRIVATE repotxn_flags)
repotxn_use_pch(repotxn_scenario ${pch})
set(planted_directory ${CMAKE_SOURCE_DIR}/tests/scenarios/planted)
file(GLOB_RECURSE planted CONFIGURE_DEPENDS ${planted_directory}/*.scenario)
list(TRANSFORM planted REPLACE "^.*/" "")
list(JOIN planted "," planted)
target_compile_definitions(repotxn_scenario PRIVATE REPOTXN_PLANTED_SCENARIOS="${planted}")

add_executable(repotxn-scenario main.cc)
target_link_libraries(repotxn-scenario PRIVATE repotxn_scenario repotxn_flags)
set_target_properties(repotxn-scenario PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
repotxn_use_pch(repotxn-scenario ${pch})

# The scenario preset. Only the transaction logic guides the fuzzer, and the model and the fakes run
# at full speed; CI checks them with ASan and UBSan.
if(REPOTXN_FUZZ AND NOT REPOTXN_FUZZ_COMPARISONS)
  foreach(target repotxn_storage repotxn_wal repotxn_wal_proto repotxn_objects)
    target_compile_options(${target} PRIVATE -fno-sanitize=fuzzer-no-link)
  endforeach()
  foreach(target repotxn_scenario repotxn_test_support)
    target_compile_options(${target} PRIVATE -O2 -fno-sanitize=all)
  endforeach()
endif()

if(NOT REPOTXN_FUZZ AND REPOTXN_TESTING)
  file(GLOB tests CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/tests/scenarios/*_test.cc)
  find_package(GTest REQUIRED)
  add_executable(scenario_tests ${tests})
  target_link_libraries(scenario_tests PRIVATE repotxn_scenario repotxn_capi GTest::gmock_main repotxn_flags)
  target_compile_options(scenario_tests PRIVATE -O0)
  repotxn_use_pch(scenario_tests repotxn_test_pch)
  repotxn_use_optimized_strings(scenario_tests)
  target_compile_definitions(scenario_tests PRIVATE REPOTXN_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
  gtest_discover_tests(scenario_tests DISCOVERY_MODE PRE_TEST DISCOVERY_TIMEOUT 60
    PROPERTIES TIMEOUT 600 LABELS fuzz)
  add_test(NAME Scenario.ProgramRunsAndMinimizes
    COMMAND ${CMAKE_SOURCE_DIR}/tests/scenarios/program_test $<TARGET_FILE:repotxn-scenario>)
  set_tests_properties(Scenario.ProgramRunsAndMinimizes PROPERTIES TIMEOUT 300 LABELS fuzz)
endif()
