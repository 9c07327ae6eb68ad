# The scenario language, the serial model and the driver, and the program repotxn-scenario.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
list(FILTER sources EXCLUDE REGEX "/main\\.cc$")
add_library(repotxn_scenario STATIC ${sources})
target_link_libraries(repotxn_scenario PUBLIC repotxn_txn repotxn_test_support PRIVATE repotxn_flags)
repotxn_use_pch(repotxn_scenario repotxn_pch)
set(planted_directory ${CMAKE_SOURCE_DIR}/tests/scenarios/planted)
file(GLOB_RECURSE planted CONFIGURE_DEPENDS ${planted_directory}/*.scenario)
list(TRANSFORM planted REPLACE "^.*/" "")
list(JOIN planted "," planted)
target_compile_definitions(repotxn_scenario PRIVATE REPOTXN_PLANTED_SCENARIOS="${planted}")

add_executable(repotxn-scenario main.cc)
target_link_libraries(repotxn-scenario PRIVATE repotxn_scenario repotxn_flags)
set_target_properties(repotxn-scenario PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
repotxn_use_pch(repotxn-scenario repotxn_pch)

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
