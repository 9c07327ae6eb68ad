# An application that uses repotxn. It sets no C++ standard and has its own storage/clock.h.
# scripts/check-packaging copies examples next to this file.
cmake_minimum_required(VERSION 4.4)
project(consumer LANGUAGES CXX)
include(CTest)
include_directories(${PROJECT_SOURCE_DIR})

if(GIT_URL)
  include(FetchContent)
  FetchContent_Declare(repotxn GIT_REPOSITORY ${GIT_URL} GIT_TAG ${GIT_TAG})
  FetchContent_MakeAvailable(repotxn)
elseif(SUBDIRECTORY)
  # The binary directory of FetchContent, so that a check of both compiles the library once.
  add_subdirectory(${SUBDIRECTORY} _deps/repotxn-build)
else()
  find_package(repotxn 0.1 REQUIRED OPTIONAL_COMPONENTS cluster s3)
endif()

add_executable(demo demo.cc)
target_link_libraries(demo PRIVATE repotxn::txn)

if(EXISTS ${PROJECT_SOURCE_DIR}/git_server.cc)
  add_executable(git_server git_server.cc)
  target_link_libraries(git_server PRIVATE repotxn::protocol)
endif()

if(EXISTS ${PROJECT_SOURCE_DIR}/three_nodes.cc AND TARGET repotxn::cluster)
  add_executable(three_nodes three_nodes.cc)
  target_link_libraries(three_nodes PRIVATE repotxn::cluster repotxn::protocol)
endif()

if(TARGET repotxn::s3)
  add_executable(bucket bucket.cc)
  target_link_libraries(bucket PRIVATE repotxn::s3)
endif()
