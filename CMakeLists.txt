# repotxn: ACID transactions for Git-hosting storage daemons.
#
# One library a folder, in the order of the floor plan (docs/architecture.md): a folder links and includes only
# what stands above it in this list. Sources are all *.cc of a folder, tests all tests/<folder>/*_test.cc.
cmake_minimum_required(VERSION 3.25)
project(repotxn VERSION 0.1.0 LANGUAGES CXX)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
# Where CMAKE_UNITY_BUILD is on: a build from nothing takes about half the time. So a name at file level, in an anonymous
# namespace too, stands in one file of its folder only. Off in the presets `debug` and `clang`, for everyday work: there a
# missing #include is noticed.
set(CMAKE_UNITY_BUILD_BATCH_SIZE 10)

option(REPOTXN_TESTING "Compile probes and planted bugs in, and build the tests" ON)
option(REPOTXN_FUZZ "Build the libFuzzer targets (Clang only)" OFF)
option(REPOTXN_BENCH "Build the benchmarks" OFF)
option(REPOTXN_RELEASE_TESTS "Build the tests even without REPOTXN_TESTING" OFF)
option(REPOTXN_THREADED_TESTS_ONLY "Leave out the test files that run in a single thread" OFF)
set(REPOTXN_SANITIZE "" CACHE STRING "Value of -fsanitize= for all of our code")

include(cmake/repotxn.cmake)
include(CTest)

repotxn_library(storage LINK absl::status absl::statusor absl::strings absl::str_format absl::time
  absl::synchronization absl::flat_hash_map absl::flat_hash_set absl::btree absl::span absl::cleanup
  absl::random_random Boost::filesystem RocksDB::rocksdb-shared spdlog::spdlog xxhash::xxhash OpenSSL::Crypto)
repotxn_library(wal DEPS storage LINK protobuf::libprotobuf PROTO format/manifest.proto)
repotxn_library(locks DEPS wal)
repotxn_library(refs DEPS locks)
repotxn_library(objects DEPS locks LINK ZLIB::ZLIB libgit2::libgit2)
repotxn_library(txn DEPS refs objects)
repotxn_library(cluster DEPS txn LINK repotxn_cluster_grpc nlohmann_json::nlohmann_json)
repotxn_grpc(cluster etcd.proto peer.proto)
repotxn_library(admin DEPS txn LINK nlohmann_json::nlohmann_json)
repotxn_library(daemon DEPS admin cluster LINK httplib::httplib ZLIB::ZLIB)
repotxn_library(cli DEPS admin LINK httplib::httplib)
repotxn_program(repotxnd daemon)
repotxn_program(repotxn cli)

if(REPOTXN_RELEASE_TESTS OR (BUILD_TESTING AND REPOTXN_TESTING))
  enable_testing()
  add_subdirectory(tests)
elseif(REPOTXN_FUZZ)
  add_subdirectory(tests/support)
endif()
if(REPOTXN_FUZZ OR REPOTXN_RELEASE_TESTS OR (BUILD_TESTING AND REPOTXN_TESTING))
  add_subdirectory(fuzz)
endif()
if(REPOTXN_BENCH)
  add_subdirectory(bench)
endif()

include(cmake/install.cmake)
