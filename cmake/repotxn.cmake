# Helpers of the build: warnings, dependencies, and one function a kind of target.

find_package(PkgConfig REQUIRED)
find_package(absl REQUIRED)
find_package(RocksDB REQUIRED)
find_package(Boost 1.74 REQUIRED COMPONENTS filesystem)
find_package(spdlog REQUIRED)
find_package(Protobuf REQUIRED)
find_package(gRPC CONFIG REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(ZLIB REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(Threads REQUIRED)

if(NOT TARGET xxhash::xxhash)
  pkg_check_modules(xxhash REQUIRED IMPORTED_TARGET libxxhash)
  add_library(xxhash::xxhash ALIAS PkgConfig::xxhash)
endif()
pkg_check_modules(libgit2 REQUIRED IMPORTED_TARGET libgit2)
add_library(libgit2::libgit2 ALIAS PkgConfig::libgit2)
pkg_check_modules(httplib REQUIRED IMPORTED_TARGET cpp-httplib)
add_library(httplib::httplib ALIAS PkgConfig::httplib)

find_program(REPOTXN_CCACHE ccache)
if(REPOTXN_CCACHE AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${REPOTXN_CCACHE})
endif()

add_library(repotxn_flags INTERFACE)
target_compile_options(repotxn_flags INTERFACE -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Werror)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # At -O3 GCC 12 takes a literal assigned to a std::string for overlapping memory (its bug 105651).
  target_compile_options(repotxn_flags INTERFACE $<$<CONFIG:Release>:-Wno-restrict>)
  if(CMAKE_UNITY_BUILD)
    # GCC takes the sources of a unity build for headers.
    target_compile_options(repotxn_flags INTERFACE -Wno-subobject-linkage)
  endif()
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  target_compile_options(repotxn_flags INTERFACE -Wthread-safety)
endif()
if(REPOTXN_TESTING)
  target_compile_definitions(repotxn_flags INTERFACE REPOTXN_TESTING=1)
endif()
if(REPOTXN_SANITIZE)
  add_compile_options(-fsanitize=${REPOTXN_SANITIZE} -fno-omit-frame-pointer)
  if(REPOTXN_SANITIZE MATCHES "undefined")
    add_compile_options(-fno-sanitize-recover=undefined)
  endif()
  add_link_options(-fsanitize=${REPOTXN_SANITIZE})
endif()
if(REPOTXN_FUZZ)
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
# The faster linker where there is one; it halves the time of a small change.
find_program(REPOTXN_LLD ld.lld)
if(REPOTXN_LLD)
  add_link_options(-fuse-ld=lld)
endif()

include(${CMAKE_CURRENT_LIST_DIR}/precompiled_headers.cmake)
repotxn_add_pch(repotxn_pch)

# repotxn_library(folder [DEPS folders...] [LINK targets...] [PROTO file])
# Makes `repotxn_<folder>` from folder/*.cc except folder/main.cc.
function(repotxn_library folder)
  cmake_parse_arguments(ARG "" "PROTO" "DEPS;LINK" ${ARGN})
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/${folder}/*.cc)
  list(FILTER sources EXCLUDE REGEX "/main\\.cc$")
  if(NOT sources)
    add_library(repotxn_${folder} INTERFACE)
    set(scope INTERFACE)
  else()
    add_library(repotxn_${folder} STATIC ${sources})
    set(scope PUBLIC)
    target_link_libraries(repotxn_${folder} PRIVATE $<BUILD_INTERFACE:repotxn_flags>)
    repotxn_use_pch(repotxn_${folder} repotxn_pch)
  endif()
  add_library(repotxn::${folder} ALIAS repotxn_${folder})
  set_target_properties(repotxn_${folder} PROPERTIES EXPORT_NAME ${folder})
  target_include_directories(repotxn_${folder} ${scope}
    $<BUILD_INTERFACE:${CMAKE_SOURCE_DIR}> $<INSTALL_INTERFACE:include/repotxn>)
  target_link_libraries(repotxn_${folder} ${scope} ${ARG_LINK} Threads::Threads)
  foreach(dep ${ARG_DEPS})
    target_link_libraries(repotxn_${folder} ${scope} repotxn_${dep})
  endforeach()
  if(ARG_PROTO)
    # Generated code is not ours to keep warning-free: a target of its own, headers as system headers.
    add_library(repotxn_${folder}_proto STATIC ${CMAKE_SOURCE_DIR}/${folder}/${ARG_PROTO})
    set_target_properties(repotxn_${folder}_proto PROPERTIES EXPORT_NAME ${folder}_proto)
    set_target_properties(repotxn_${folder}_proto PROPERTIES UNITY_BUILD OFF)
    protobuf_generate(TARGET repotxn_${folder}_proto LANGUAGE cpp IMPORT_DIRS ${CMAKE_SOURCE_DIR}
      PROTOC_OUT_DIR ${CMAKE_BINARY_DIR}/generated)
    target_include_directories(repotxn_${folder}_proto SYSTEM PUBLIC
      $<BUILD_INTERFACE:${CMAKE_BINARY_DIR}/generated>)
    target_link_libraries(repotxn_${folder}_proto PUBLIC protobuf::libprotobuf)
    if(sources)
      target_link_libraries(repotxn_${folder} PRIVATE repotxn_${folder}_proto)
    endif()
  endif()
endfunction()

# repotxn_program(name folder): the executable whose main() is folder/main.cc.
function(repotxn_program name folder)
  if(EXISTS ${CMAKE_SOURCE_DIR}/${folder}/main.cc)
    add_executable(${name} ${CMAKE_SOURCE_DIR}/${folder}/main.cc)
    target_link_libraries(${name} PRIVATE repotxn_${folder} repotxn_flags)
    install(TARGETS ${name} RUNTIME DESTINATION bin)
  endif()
endfunction()

# repotxn_grpc(folder protos...): `repotxn_<folder>_grpc`, messages and services of folder/*.proto.
function(repotxn_grpc folder)
  list(TRANSFORM ARGN PREPEND ${CMAKE_SOURCE_DIR}/${folder}/)
  add_library(repotxn_${folder}_grpc STATIC ${ARGN})
  set_target_properties(repotxn_${folder}_grpc PROPERTIES UNITY_BUILD OFF)
  protobuf_generate(TARGET repotxn_${folder}_grpc LANGUAGE cpp IMPORT_DIRS ${CMAKE_SOURCE_DIR}
    PROTOC_OUT_DIR ${CMAKE_BINARY_DIR}/generated)
  protobuf_generate(TARGET repotxn_${folder}_grpc LANGUAGE grpc IMPORT_DIRS ${CMAKE_SOURCE_DIR}
    GENERATE_EXTENSIONS .grpc.pb.h .grpc.pb.cc PROTOC_OUT_DIR ${CMAKE_BINARY_DIR}/generated
    PLUGIN "protoc-gen-grpc=$<TARGET_FILE:gRPC::grpc_cpp_plugin>")
  target_include_directories(repotxn_${folder}_grpc SYSTEM PUBLIC ${CMAKE_BINARY_DIR}/generated)
  target_link_libraries(repotxn_${folder}_grpc PUBLIC gRPC::grpc++ protobuf::libprotobuf)
endfunction()
