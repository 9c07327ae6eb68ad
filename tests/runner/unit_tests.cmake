# Builds the GoogleTest programs.
find_package(GTest REQUIRED)

repotxn_add_pch(repotxn_test_pch <gmock/gmock.h> <gtest/gtest.h>)
if(TARGET repotxn_test_pch)
  target_link_libraries(repotxn_test_pch PRIVATE GTest::gmock)
endif()

add_library(repotxn_test_main STATIC ${CMAKE_CURRENT_LIST_DIR}/main.cc)
target_link_libraries(repotxn_test_main PUBLIC repotxn_storage GTest::gmock repotxn_flags)
repotxn_use_pch(repotxn_test_main repotxn_test_pch)

add_library(repotxn_test_runtime OBJECT
  ${CMAKE_CURRENT_LIST_DIR}/optimized_strings.cc ${CMAKE_CURRENT_LIST_DIR}/sanitizer_options.cc)
target_compile_options(repotxn_test_runtime PRIVATE -O2)
target_compile_definitions(repotxn_test_runtime PRIVATE REPOTXN_SOURCE_DIR="${PROJECT_SOURCE_DIR}")

# Link options are the only way to put objects before a target's own, which optimized_strings.cc needs.
function(repotxn_use_test_runtime target)
  target_link_options(${target} PRIVATE $<TARGET_OBJECTS:repotxn_test_runtime>)
  set_property(TARGET ${target} APPEND PROPERTY LINK_DEPENDS $<TARGET_OBJECTS:repotxn_test_runtime>)
  add_dependencies(${target} repotxn_test_runtime)
endfunction()

# repotxn_test_program(target folder sources...). The program lists its tests for CTest when it is
# linked, and each gets the label `folder`.
function(repotxn_test_program target folder)
  repotxn_test_files(${ARGN})
  add_executable(${target} ${ARGN})
  target_link_libraries(${target} PRIVATE repotxn_test_main)
  target_compile_definitions(${target} PRIVATE
    REPOTXN_SOURCE_DIR="${PROJECT_SOURCE_DIR}" REPOTXN_BINARY_DIR="${PROJECT_BINARY_DIR}")
  repotxn_use_pch(${target} repotxn_test_pch)
  repotxn_use_test_runtime(${target})

  set(list ${CMAKE_CURRENT_BINARY_DIR}/${target}.tests)
  add_custom_command(TARGET ${target} POST_BUILD COMMAND $<TARGET_FILE:${target}> --ctest ${folder} ${list} VERBATIM)
  # A program that was not built counts as a failed test.
  file(CONFIGURE OUTPUT ${list}.cmake @ONLY CONTENT [[
include("@list@" OPTIONAL RESULT_VARIABLE is_built)
if(NOT is_built)
  add_test(@target@.NotBuilt false)
  set_tests_properties(@target@.NotBuilt PROPERTIES LABELS "@folder@;unit")
endif()
]])
  set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES ${list}.cmake)
endfunction()

add_custom_target(unit_tests)

# repotxn_unit_tests(folder libraries...) makes `<folder>_tests` from every *_test.cc below tests/<folder>.
function(repotxn_unit_tests folder)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/*_test.cc)
  repotxn_test_program(${folder}_tests ${folder} ${sources})
  add_dependencies(unit_tests ${folder}_tests)
  list(TRANSFORM ARGN PREPEND repotxn_)
  target_link_libraries(${folder}_tests PRIVATE ${ARGN} repotxn_test_support)
endfunction()
