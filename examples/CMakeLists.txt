# Each NAME.cc is the program example_NAME, and the script tests/examples/NAME runs it.

# The examples see only the installed headers: see cmake/public_headers.txt.
set(REPOTXN_INTERNAL OFF)
set(CMAKE_UNITY_BUILD OFF)

file(GLOB sources CONFIGURE_DEPENDS *.cc)
if(NOT REPOTXN_CLUSTER)
  list(FILTER sources EXCLUDE REGEX "/three_nodes\\.cc$")
endif()

add_custom_target(repotxn_examples)
foreach(source ${sources})
  cmake_path(GET source STEM name)
  add_executable(example_${name} ${source})
  target_link_libraries(example_${name} PRIVATE repotxn::protocol repotxn_flags)
  add_dependencies(repotxn_examples example_${name})
  if(name STREQUAL "three_nodes")
    target_link_libraries(example_${name} PRIVATE repotxn::cluster)
  endif()

  if(REPOTXN_QUICK_SANITIZERS)
    # CI runs the examples on the release build. scripts/lint takes their flags from this one.
    set_target_properties(example_${name} PROPERTIES EXCLUDE_FROM_ALL ON)
  elseif(repotxn_tests)
    target_compile_options(example_${name} PRIVATE -O0)
    add_test(NAME Example.${name}
      COMMAND ${PROJECT_SOURCE_DIR}/tests/examples/${name} $<TARGET_FILE:example_${name}>)
    set_tests_properties(Example.${name} PROPERTIES LABELS examples TIMEOUT 240
      ENVIRONMENT "BIN=${PROJECT_BINARY_DIR};PYTHONDONTWRITEBYTECODE=1")
  endif()
endforeach()
