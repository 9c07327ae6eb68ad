# Fakes and fixtures shared by the tests and the fuzz targets.
find_package(GTest REQUIRED)

file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
add_library(repotxn_test_support STATIC EXCLUDE_FROM_ALL ${sources})
target_link_libraries(repotxn_test_support PUBLIC repotxn_wal GTest::gmock PRIVATE repotxn_flags)
# The race matrices and crash sweeps spend much of their time in the memory file system.
target_compile_options(repotxn_test_support PRIVATE -O1)
