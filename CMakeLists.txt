# repotxn: ACID transactions for Git-hosting storage daemons.
#
# One library a folder, in the order of the floor plan (docs/internals/architecture.md): a folder links and includes only
# what stands above it in this list. Sources are all *.cc of a folder, tests all *_test.cc below tests/<folder>.
cmake_minimum_required(VERSION 4.4)
if(REPOTXN_PREFER_CLANG)
  include(cmake/prefer_clang.cmake)
endif()
project(repotxn VERSION 0.9.0 LANGUAGES CXX)

include(cmake/require_compiler.cmake)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
# There are no modules. The scan for them would read every source twice, and keep it out of unity builds.
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)

option(REPOTXN_CLUSTER "Build repotxn::cluster and the server's cluster support, which need gRPC" ${PROJECT_IS_TOP_LEVEL})
option(REPOTXN_S3 "Build repotxn::s3 and the programs' S3 support, which need libcurl" ${PROJECT_IS_TOP_LEVEL})
option(REPOTXN_PROGRAMS "Build repotxnd and repotxn" ${PROJECT_IS_TOP_LEVEL})
option(REPOTXN_INSTALL "Generate install rules" ${PROJECT_IS_TOP_LEVEL})
option(REPOTXN_EXAMPLES "Build the examples even without the tests" OFF)
if(PROJECT_IS_TOP_LEVEL)
  option(REPOTXN_TESTING "Compile assertions, probes and planted bugs in; not for deployment" OFF)
  option(BUILD_TESTING "Add the tests; the unit tests also need REPOTXN_TESTING" ${REPOTXN_TESTING})
  option(REPOTXN_WERROR "Treat compiler warnings as errors" OFF)
  option(REPOTXN_FUZZ "Build the libFuzzer targets (Clang only)" OFF)
  option(REPOTXN_BENCH "Build the benchmarks" OFF)
  set(REPOTXN_SANITIZE "" CACHE STRING "Value of -fsanitize= for all of our code")
  option(REPOTXN_QUICK_SANITIZERS "Omit use-after-return checks, and UBSan in third-party headers" OFF)
  set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
  if(NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CONFIGURATION_TYPES)
    set(CMAKE_BUILD_TYPE Release CACHE STRING "The type of build" FORCE)
  endif()
  set(repotxn_tests ${BUILD_TESTING})
else()
  foreach(option TESTING FUZZ BENCH SANITIZE)
    set(REPOTXN_${option} OFF)
  endforeach()
  set(repotxn_tests OFF)
endif()

if((repotxn_tests OR REPOTXN_FUZZ OR REPOTXN_BENCH) AND NOT (REPOTXN_CLUSTER AND REPOTXN_S3 AND REPOTXN_PROGRAMS))
  message(STATUS "Skipping tests, fuzz targets and benchmarks: they need REPOTXN_CLUSTER, REPOTXN_S3 and REPOTXN_PROGRAMS")
  set(repotxn_tests OFF)
  set(REPOTXN_FUZZ OFF)
  set(REPOTXN_BENCH OFF)
endif()

include(cmake/unity.cmake)
include(cmake/repotxn.cmake)

repotxn_library(storage WITHOUT storage/s3
  LINK absl::status absl::statusor absl::strings absl::str_format absl::time
  absl::synchronization absl::flat_hash_map absl::flat_hash_set absl::btree absl::span absl::cleanup
  absl::random_random Boost::filesystem RocksDB::rocksdb-shared spdlog::spdlog xxhash::xxhash OpenSSL::Crypto)
# The library alone does not need nlohmann_json, so only the programs and the cluster get the reader.
if(REPOTXN_CLUSTER OR REPOTXN_PROGRAMS)
  target_link_libraries(repotxn_storage PRIVATE $<BUILD_INTERFACE:nlohmann_json::nlohmann_json>)
  set_source_files_properties(storage/text/json_reader.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
else()
  set_source_files_properties(storage/text/json_reader.cc PROPERTIES HEADER_FILE_ONLY ON)
endif()
if(REPOTXN_S3)
  repotxn_library(s3 FROM storage/s3 COLD storage/s3 DEPS storage LINK CURL::libcurl pugixml::pugixml)
endif()
repotxn_library(wal DEPS storage LINK protobuf::libprotobuf PROTO format/manifest.proto)
repotxn_library(locks DEPS wal)
repotxn_library(refs DEPS locks LINK ZLIB::ZLIB)
repotxn_library(objects DEPS locks LINK ZLIB::ZLIB PkgConfig::libdeflate libgit2::libgit2)
repotxn_library(txn FROM txn services DEPS refs objects
  COLD services/scan services/housekeeping services/shared services/replica services/intake services/verify
    services/repair services/cache services/backup_directory services/backup services/restore services/expunge)
# The commit path. In a unity build GCC uses up its default inlining budget before it reaches calls
# as small as a string move.
foreach(folder storage wal locks refs txn)
  target_compile_options(repotxn_${folder} PRIVATE
    $<$<CXX_COMPILER_ID:GNU>:-fno-plt --param=inline-unit-growth=100>)
endforeach()
repotxn_library(protocol DEPS txn LINK ZLIB::ZLIB)
if(REPOTXN_CLUSTER)
  repotxn_library(cluster DEPS txn COLD cluster/base cluster/health
    LINK repotxn_cluster_grpc $<BUILD_INTERFACE:nlohmann_json::nlohmann_json>)
  repotxn_grpc(cluster etcd.proto peer.proto promise.proto)
endif()
# The C library takes its admin API and its cluster nodes from the server.
if(REPOTXN_PROGRAMS OR REPOTXN_CLUSTER)
  repotxn_library(http FROM server/http DEPS storage LINK Boost::headers OpenSSL::SSL)
  # Asio 1.74 misdetects coroutine support. Beast 1.74 asserts on a valid empty chunked body that
  # arrives in pieces.
  target_compile_definitions(repotxn_http PUBLIC BOOST_ASIO_DISABLE_CO_AWAIT PRIVATE BOOST_DISABLE_ASSERTS)
  repotxn_library(admin FROM server/admin COLD server/admin/routes DEPS protocol LINK nlohmann_json::nlohmann_json)
  repotxn_library(cli FROM server/cli COLD server/cli DEPS admin http)
  if(REPOTXN_CLUSTER)
    set(cluster_support DEPS cluster)
  else()
    set(cluster_support WITHOUT server/daemon/cluster)
  endif()
  repotxn_library(daemon FROM server/daemon ${cluster_support} DEPS admin protocol http LINK ZLIB::ZLIB
    COLD server/daemon/events server/daemon/options server/daemon/cluster)
  target_compile_definitions(repotxn_daemon PRIVATE REPOTXN_CLUSTER=$<BOOL:${REPOTXN_CLUSTER}>)
  foreach(folder cli daemon)
    target_compile_definitions(repotxn_${folder} PRIVATE REPOTXN_VERSION_TEXT="${PROJECT_VERSION}")
  endforeach()
  include(cmake/status_page.cmake)
  # A prefix such as conda-forge's has GNU libiconv, whose header hides that of the C library.
  find_package(Iconv REQUIRED)
  target_link_libraries(repotxn_admin PRIVATE Iconv::Iconv)
  if(REPOTXN_PROGRAMS)
    find_package(CLI11 2.1 REQUIRED)
    target_link_libraries(repotxn_admin PRIVATE CLI11::CLI11)
    # The only file that includes CLI11, which is slow to compile.
    set_source_files_properties(server/admin/base/arguments.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON
      SKIP_PRECOMPILE_HEADERS ON)
    repotxn_program(repotxn cli)
    repotxn_program(repotxnd daemon)
  else()
    # The C library reads no command line, and must build without CLI11.
    set_source_files_properties(server/admin/base/arguments.cc server/daemon/server.cc server/daemon/options/option_table.cc
      server/daemon/options/server_options.cc PROPERTIES HEADER_FILE_ONLY ON)
    set_target_properties(repotxn_http repotxn_admin repotxn_cli repotxn_daemon PROPERTIES EXCLUDE_FROM_ALL ON)
  endif()
endif()
include(cmake/c_library.cmake)
if(REPOTXN_TESTING)
  # The assertions of inline functions depend on it, so users must agree with the library.
  target_compile_definitions(repotxn_storage INTERFACE REPOTXN_TESTING=1)
endif()

if(repotxn_tests)
  enable_testing()
  add_subdirectory(tests)
elseif(REPOTXN_FUZZ)
  add_subdirectory(tests/support)
endif()
if((repotxn_tests AND REPOTXN_TESTING) OR REPOTXN_FUZZ)
  add_subdirectory(fuzz)
endif()
if(repotxn_tests OR REPOTXN_EXAMPLES)
  add_subdirectory(examples)
endif()
if((repotxn_tests AND REPOTXN_TESTING) OR REPOTXN_BENCH)
  add_subdirectory(bench)
endif()
if(REPOTXN_INSTALL)
  include(cmake/install.cmake)
endif()
