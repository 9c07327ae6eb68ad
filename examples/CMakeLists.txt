# Each NAME.cc is the program example_NAME, and the script tests/examples/NAME runs it.

# The examples see only the public headers.
set(REPOTXN_INTERNAL OFF)
set(CMAKE_UNITY_BUILD OFF)

file(GLOB sources CONFIGURE_DEPENDS *.cc)
list(APPEND sources forge/forge.cc)
if(NOT REPOTXN_CLUSTER)
  list(FILTER sources EXCLUDE REGEX "/three_nodes\\.cc$")
endif()

add_custom_target(repotxn_examples)
foreach(source ${sources})
  cmake_path(GET source STEM name)
  if(name STREQUAL "forge" AND CMAKE_CXX_COMPILER_ID MATCHES Clang AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 15)
    # Its main program needs std::source_location.
    add_library(example_forge OBJECT ${source} forge/ssh.cc)
    target_link_libraries(example_forge PRIVATE repotxn::protocol repotxn_flags)
    if(repotxn_tests)
      repotxn_test_files(${PROJECT_SOURCE_DIR}/tests/examples/forge)
    endif()
    continue()
  endif()
  add_executable(example_${name} ${source})
  target_link_libraries(example_${name} PRIVATE repotxn::protocol repotxn_flags)
  add_dependencies(repotxn_examples example_${name})
  if(name STREQUAL "three_nodes")
    target_link_libraries(example_${name} PRIVATE repotxn::cluster)
  elseif(name STREQUAL "forge")
    target_sources(example_forge PRIVATE forge/ssh.cc forge/main.cc)
    set_source_files_properties(forge/main.cc PROPERTIES COMPILE_OPTIONS -w)
  endif()

  if(repotxn_tests)
    target_compile_options(example_${name} PRIVATE -O0)
    repotxn_test(Example.${name} ${PROJECT_SOURCE_DIR}/tests/examples/${name} $<TARGET_FILE:example_${name}>
      LABELS examples)
  endif()
endforeach()
