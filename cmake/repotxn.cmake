# Helpers of the build: dependencies, and one function a kind of target.

find_package(PkgConfig REQUIRED)
find_package(absl REQUIRED)
find_package(RocksDB REQUIRED)
find_package(Boost 1.74 CONFIG REQUIRED COMPONENTS filesystem)
find_package(spdlog REQUIRED)
# From version 22 on protobuf needs parts of Abseil, which only its own package file names. Debian has no such file.
if(NOT TARGET protobuf::libprotobuf)
  find_package(Protobuf CONFIG QUIET)
endif()
if(NOT TARGET protobuf::libprotobuf OR NOT COMMAND protobuf_generate)
  find_package(Protobuf MODULE REQUIRED)
endif()
find_package(OpenSSL REQUIRED)
find_package(ZLIB REQUIRED)
find_package(Threads REQUIRED)
if(REPOTXN_CLUSTER)
  find_package(gRPC CONFIG QUIET)
  if(NOT gRPC_FOUND)
    message(FATAL_ERROR "gRPC not found: install it, or set REPOTXN_CLUSTER=OFF to build without "
      "cluster support")
  endif()
endif()
if(REPOTXN_S3)
  find_package(CURL 7.88 QUIET)
  find_package(pugixml 1.11 QUIET)
  if(NOT CURL_FOUND OR NOT pugixml_FOUND)
    message(FATAL_ERROR "libcurl 7.88 or pugixml not found: install them, or set REPOTXN_S3=OFF to "
      "build without S3 support")
  endif()
endif()
if((REPOTXN_CLUSTER OR REPOTXN_PROGRAMS) AND NOT TARGET nlohmann_json::nlohmann_json)
  find_package(nlohmann_json REQUIRED)
endif()

if(NOT TARGET xxhash::xxhash)
  pkg_check_modules(xxhash REQUIRED IMPORTED_TARGET libxxhash)
  add_library(xxhash::xxhash ALIAS PkgConfig::xxhash)
endif()
if(NOT TARGET PkgConfig::libdeflate)
  pkg_check_modules(libdeflate REQUIRED IMPORTED_TARGET libdeflate)
endif()
if(NOT TARGET libgit2::libgit2)
  pkg_check_modules(libgit2 REQUIRED IMPORTED_TARGET libgit2)
  add_library(libgit2::libgit2 ALIAS PkgConfig::libgit2)
endif()

# Users write either "txn/store.h" or <repotxn/txn/store.h>. Public headers include each other by relative path, so that
# an application's own storage/clock.h cannot replace ours.
configure_file(${CMAKE_CURRENT_LIST_DIR}/version.h.in include/repotxn/version.h @ONLY)
set(repotxn_public_dirs ${PROJECT_SOURCE_DIR}/include/repotxn ${PROJECT_SOURCE_DIR}/include
  ${PROJECT_BINARY_DIR}/include/repotxn ${PROJECT_BINARY_DIR}/include)
set(repotxn_internal_dirs ${PROJECT_SOURCE_DIR} ${repotxn_public_dirs})
# Only targets with this property see the internal headers.
define_property(TARGET PROPERTY REPOTXN_INTERNAL INITIALIZE_FROM_VARIABLE REPOTXN_INTERNAL)
set(REPOTXN_INTERNAL ON)

add_library(repotxn_flags INTERFACE)
# With -fPIC, GCC otherwise inlines no exported function, not even within its own file.
target_compile_options(repotxn_flags INTERFACE $<$<CXX_COMPILER_ID:GNU>:-fno-semantic-interposition>)
if(PROJECT_IS_TOP_LEVEL)
  include(${CMAKE_CURRENT_LIST_DIR}/development.cmake)
else()
  # Ahead of the directories inherited from the parent, which may have a storage/clock.h too.
  include_directories(BEFORE ${repotxn_internal_dirs})
  include(${CMAKE_CURRENT_LIST_DIR}/parent.cmake)
endif()
if(CMAKE_UNITY_BUILD)
  # GCC takes the sources of a unity build for headers, and gives this warning without being asked.
  target_compile_options(repotxn_flags INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
endif()
# protoc does not create its output directory.
file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/generated)

include(${CMAKE_CURRENT_LIST_DIR}/precompiled_headers.cmake)
repotxn_add_pch(repotxn_pch)

# Code that waits for disks, peers or operators gains nothing from -O3, and compiles in about half
# the time at -O1. A parent project that names a level of its own keeps it (parent.cmake).
if(CMAKE_BUILD_TYPE STREQUAL "Release" AND (PROJECT_IS_TOP_LEVEL OR NOT CMAKE_CONFIGURATION_TYPES))
  set(repotxn_cold_options $<$<NOT:$<BOOL:$<TARGET_PROPERTY:REPOTXN_KEEPS_LEVEL>>>:-O1>)
  repotxn_add_pch(repotxn_cold_pch)
  if(TARGET repotxn_cold_pch)
    target_compile_options(repotxn_cold_pch PRIVATE ${repotxn_cold_options})
  endif()
endif()

# Sets `variable` to every *.cc below the given folders.
function(repotxn_sources variable)
  set(${variable} "")
  foreach(directory ${ARGN})
    file(GLOB_RECURSE found CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${directory}/*.cc)
    list(APPEND ${variable} ${found})
  endforeach()
  return(PROPAGATE ${variable})
endfunction()

# repotxn_library(name [FROM folders...] [WITHOUT folders...] [COLD folders...]
#                 [DEPS names...] [LINK targets...] [PROTO file])
# Makes `repotxn_<name>` from every *.cc but main.cc below the folders of FROM, or else the folder `name`.
# A release build optimizes the folders of COLD less.
function(repotxn_library name)
  cmake_parse_arguments(ARG "" "PROTO" "FROM;WITHOUT;COLD;DEPS;LINK" ${ARGN})
  set(library repotxn_${name})
  if(NOT ARG_FROM)
    set(ARG_FROM ${name})
  endif()
  repotxn_sources(sources ${ARG_FROM})
  repotxn_sources(left_out ${ARG_WITHOUT})
  list(REMOVE_ITEM sources ${left_out})
  list(FILTER sources EXCLUDE REGEX "/main[.]cc$")
  add_library(${library} STATIC)
  target_link_libraries(${library} PRIVATE $<BUILD_INTERFACE:repotxn_flags>)
  if(NOT repotxn_cold_options OR NOT ARG_COLD)
    repotxn_use_pch(${library} repotxn_pch)
  elseif(ARG_COLD STREQUAL ARG_FROM)
    target_compile_options(${library} PRIVATE ${repotxn_cold_options})
    repotxn_use_pch(${library} repotxn_cold_pch)
  else()
    # A unity build has one set of options for each target, so the cold sources get their own.
    repotxn_sources(cold ${ARG_COLD})
    list(REMOVE_ITEM cold ${left_out})
    list(REMOVE_ITEM sources ${cold})
    add_library(${library}_cold OBJECT EXCLUDE_FROM_ALL ${cold})
    target_include_directories(${library}_cold PRIVATE ${repotxn_internal_dirs})
    target_compile_definitions(${library}_cold PRIVATE $<TARGET_PROPERTY:${library},COMPILE_DEFINITIONS>)
    target_compile_options(${library}_cold PRIVATE ${repotxn_cold_options})
    list(TRANSFORM ARG_DEPS PREPEND repotxn_ OUTPUT_VARIABLE dependencies)
    target_link_libraries(${library}_cold PRIVATE repotxn_flags ${dependencies} ${ARG_LINK})
    repotxn_use_pch(${library}_cold repotxn_cold_pch)
    repotxn_use_pch(${library} repotxn_pch)
    list(APPEND sources $<TARGET_OBJECTS:${library}_cold>)
  endif()
  target_sources(${library} PRIVATE ${sources})
  add_library(repotxn::${name} ALIAS repotxn_${name})
  set_target_properties(repotxn_${name} PROPERTIES EXPORT_NAME ${name})
  set(internal $<BOOL:$<TARGET_PROPERTY:REPOTXN_INTERNAL>>)
  target_include_directories(${library} PUBLIC "$<BUILD_INTERFACE:$<${internal}:${repotxn_internal_dirs}>>")
  target_include_directories(${library} SYSTEM INTERFACE "$<BUILD_INTERFACE:$<$<NOT:${internal}>:${repotxn_public_dirs}>>")
  target_compile_features(repotxn_${name} PUBLIC cxx_std_23)
  target_link_libraries(repotxn_${name} PUBLIC ${ARG_LINK} Threads::Threads)
  foreach(dep ${ARG_DEPS})
    target_link_libraries(repotxn_${name} PUBLIC repotxn_${dep})
  endforeach()
  if(ARG_PROTO)
    # Generated code is not ours to keep warning-free: a target of its own, headers as system headers.
    add_library(repotxn_${name}_proto STATIC ${PROJECT_SOURCE_DIR}/${name}/${ARG_PROTO})
    set_target_properties(repotxn_${name}_proto PROPERTIES EXPORT_NAME ${name}_proto)
    set_target_properties(repotxn_${name}_proto PROPERTIES UNITY_BUILD OFF)
    protobuf_generate(TARGET repotxn_${name}_proto LANGUAGE cpp IMPORT_DIRS ${PROJECT_SOURCE_DIR}
      PROTOC_OUT_DIR ${PROJECT_BINARY_DIR}/generated)
    target_include_directories(repotxn_${name}_proto SYSTEM PUBLIC
      $<BUILD_INTERFACE:${PROJECT_BINARY_DIR}/generated>)
    target_link_libraries(repotxn_${name}_proto PUBLIC protobuf::libprotobuf)
    target_link_libraries(repotxn_${name} PRIVATE repotxn_${name}_proto)
  endif()
endfunction()

# repotxn_program(name folder): the executable whose main() is server/<folder>/main.cc.
function(repotxn_program name folder)
  add_executable(${name} ${PROJECT_SOURCE_DIR}/server/${folder}/main.cc)
  target_link_libraries(${name} PRIVATE repotxn_${folder} repotxn_flags)
  if(REPOTXN_S3)
    target_link_libraries(${name} PRIVATE repotxn_s3)
    target_compile_definitions(${name} PRIVATE REPOTXN_S3=1)
  endif()
endfunction()

# repotxn_grpc(folder protos...): `repotxn_<folder>_grpc`, messages and services of folder/*.proto.
function(repotxn_grpc folder)
  list(TRANSFORM ARGN PREPEND ${PROJECT_SOURCE_DIR}/${folder}/)
  add_library(repotxn_${folder}_grpc STATIC ${ARGN})
  set_target_properties(repotxn_${folder}_grpc PROPERTIES UNITY_BUILD OFF EXPORT_NAME ${folder}_grpc)
  protobuf_generate(TARGET repotxn_${folder}_grpc LANGUAGE cpp IMPORT_DIRS ${PROJECT_SOURCE_DIR}
    PROTOC_OUT_DIR ${PROJECT_BINARY_DIR}/generated)
  foreach(proto ${ARGN})
    cmake_path(GET proto STEM name)
    set(stubs ${PROJECT_BINARY_DIR}/generated/${folder}/${name}.grpc.pb)
    # The paths of etcd's methods are on the wire, and name its own package (cluster/etcd.proto).
    add_custom_command(OUTPUT ${stubs}.h ${stubs}.cc DEPENDS ${proto} VERBATIM
      COMMAND protobuf::protoc -I ${PROJECT_SOURCE_DIR} --grpc_out ${PROJECT_BINARY_DIR}/generated
        --plugin=protoc-gen-grpc=$<TARGET_FILE:gRPC::grpc_cpp_plugin> ${proto}
      COMMAND sed -i s,/repotxn.cluster.etcdserverpb,/etcdserverpb, ${stubs}.cc)
    target_sources(repotxn_${folder}_grpc PRIVATE ${stubs}.h ${stubs}.cc)
  endforeach()
  target_include_directories(repotxn_${folder}_grpc SYSTEM PUBLIC
    $<BUILD_INTERFACE:${PROJECT_BINARY_DIR}/generated>)
  target_link_libraries(repotxn_${folder}_grpc PUBLIC gRPC::grpc++ protobuf::libprotobuf)
endfunction()
