# Helpers of the build: dependencies, and one function a kind of target.

find_package(PkgConfig REQUIRED)
find_package(absl REQUIRED)
find_package(RocksDB REQUIRED)
find_package(Boost 1.74 REQUIRED COMPONENTS filesystem)
find_package(spdlog REQUIRED)
find_package(Protobuf REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(ZLIB REQUIRED)
find_package(Threads REQUIRED)
if(REPOTXN_CLUSTER)
  find_package(gRPC CONFIG QUIET)
  if(NOT gRPC_FOUND)
    message(FATAL_ERROR "gRPC not found: install it, or set REPOTXN_CLUSTER=OFF to build without "
      "repotxn::cluster and repotxnd")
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

add_library(repotxn_flags INTERFACE)
# With -fPIC, GCC otherwise inlines no exported function, not even within its own file.
target_compile_options(repotxn_flags INTERFACE $<$<CXX_COMPILER_ID:GNU>:-fno-semantic-interposition>)
if(PROJECT_IS_TOP_LEVEL)
  include(${CMAKE_CURRENT_LIST_DIR}/development.cmake)
else()
  # Ahead of the directories inherited from the parent, which may have a storage/clock.h too.
  include_directories(BEFORE ${PROJECT_SOURCE_DIR})
endif()
# protoc does not create its output directory.
file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/generated)

include(${CMAKE_CURRENT_LIST_DIR}/precompiled_headers.cmake)
repotxn_add_pch(repotxn_pch)

# repotxn_library(folder [ALSO folders...] [DEPS folders...] [LINK targets...] [PROTO file])
# Makes `repotxn_<folder>` from every *.cc but main.cc below `folder` and the folders of ALSO.
function(repotxn_library folder)
  cmake_parse_arguments(ARG "" "PROTO" "ALSO;DEPS;LINK" ${ARGN})
  set(sources "")
  foreach(directory ${folder} ${ARG_ALSO})
    file(GLOB_RECURSE found CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${directory}/*.cc)
    list(APPEND sources ${found})
  endforeach()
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
  repotxn_include_headers(repotxn_${folder} ${scope})
  target_compile_features(repotxn_${folder} ${scope} cxx_std_20)
  target_link_libraries(repotxn_${folder} ${scope} ${ARG_LINK} Threads::Threads)
  foreach(dep ${ARG_DEPS})
    target_link_libraries(repotxn_${folder} ${scope} repotxn_${dep})
  endforeach()
  if(ARG_PROTO)
    # Generated code is not ours to keep warning-free: a target of its own, headers as system headers.
    add_library(repotxn_${folder}_proto STATIC ${PROJECT_SOURCE_DIR}/${folder}/${ARG_PROTO})
    set_target_properties(repotxn_${folder}_proto PROPERTIES EXPORT_NAME ${folder}_proto)
    set_target_properties(repotxn_${folder}_proto PROPERTIES UNITY_BUILD OFF)
    protobuf_generate(TARGET repotxn_${folder}_proto LANGUAGE cpp IMPORT_DIRS ${PROJECT_SOURCE_DIR}
      PROTOC_OUT_DIR ${PROJECT_BINARY_DIR}/generated)
    target_include_directories(repotxn_${folder}_proto SYSTEM PUBLIC
      $<BUILD_INTERFACE:${PROJECT_BINARY_DIR}/generated>)
    target_link_libraries(repotxn_${folder}_proto PUBLIC protobuf::libprotobuf)
    if(sources)
      target_link_libraries(repotxn_${folder} PRIVATE repotxn_${folder}_proto)
    endif()
  endif()
endfunction()

# repotxn_program(name folder): the executable whose main() is folder/main.cc.
function(repotxn_program name folder)
  if(EXISTS ${PROJECT_SOURCE_DIR}/${folder}/main.cc)
    add_executable(${name} ${PROJECT_SOURCE_DIR}/${folder}/main.cc)
    target_link_libraries(${name} PRIVATE repotxn_${folder} repotxn_flags)
  endif()
endfunction()

# repotxn_grpc(folder protos...): `repotxn_<folder>_grpc`, messages and services of folder/*.proto.
function(repotxn_grpc folder)
  list(TRANSFORM ARGN PREPEND ${PROJECT_SOURCE_DIR}/${folder}/)
  add_library(repotxn_${folder}_grpc STATIC ${ARGN})
  set_target_properties(repotxn_${folder}_grpc PROPERTIES UNITY_BUILD OFF EXPORT_NAME ${folder}_grpc)
  protobuf_generate(TARGET repotxn_${folder}_grpc LANGUAGE cpp IMPORT_DIRS ${PROJECT_SOURCE_DIR}
    PROTOC_OUT_DIR ${PROJECT_BINARY_DIR}/generated)
  protobuf_generate(TARGET repotxn_${folder}_grpc LANGUAGE grpc IMPORT_DIRS ${PROJECT_SOURCE_DIR}
    GENERATE_EXTENSIONS .grpc.pb.h .grpc.pb.cc PROTOC_OUT_DIR ${PROJECT_BINARY_DIR}/generated
    PLUGIN "protoc-gen-grpc=$<TARGET_FILE:gRPC::grpc_cpp_plugin>")
  target_include_directories(repotxn_${folder}_grpc SYSTEM PUBLIC
    $<BUILD_INTERFACE:${PROJECT_BINARY_DIR}/generated>)
  target_link_libraries(repotxn_${folder}_grpc PUBLIC gRPC::grpc++ protobuf::libprotobuf)
endfunction()
