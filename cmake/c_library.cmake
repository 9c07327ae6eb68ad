# The C interface: the internal archive repotxn_capi, which the tests link, and from it librepotxn.so.

if(TARGET repotxn_daemon)
  repotxn_library(capi FROM bindings/c DEPS daemon)
  target_compile_definitions(repotxn_capi PRIVATE REPOTXN_DAEMON=1 REPOTXN_CLUSTER=$<BOOL:${REPOTXN_CLUSTER}>)
else()
  repotxn_library(capi FROM bindings/c DEPS protocol)
  target_compile_definitions(repotxn_capi PRIVATE REPOTXN_DAEMON=0 REPOTXN_CLUSTER=0)
endif()
target_compile_definitions(repotxn_capi PRIVATE REPOTXN_VERSION_TEXT="${PROJECT_VERSION}")

set(repotxn_exports ${PROJECT_SOURCE_DIR}/bindings/c/exports.map)
add_library(repotxn_c SHARED $<TARGET_OBJECTS:repotxn_capi>)
add_library(repotxn::c ALIAS repotxn_c)
target_link_libraries(repotxn_c PRIVATE $<BUILD_INTERFACE:repotxn_capi>)
target_include_directories(repotxn_c SYSTEM INTERFACE $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/include>
  $<BUILD_INTERFACE:${PROJECT_BINARY_DIR}/include>)
# The thread that starts Git never ends, so dlclose() must not unmap the library.
target_link_options(repotxn_c PRIVATE LINKER:--version-script=${repotxn_exports} LINKER:-z,nodelete)
if(REPOTXN_SANITIZE)
  # Those builds give -no-pie to every link, and GCC obeys whichever of the two comes last.
  target_link_options(repotxn_c PRIVATE -shared $<$<CXX_COMPILER_ID:Clang>:-Qunused-arguments>)
endif()
# The soname is independent of the release. It changes only if existing programs would break.
set_target_properties(repotxn_c PROPERTIES OUTPUT_NAME repotxn EXPORT_NAME c LINK_DEPENDS ${repotxn_exports}
  SOVERSION 1 VERSION 1.${PROJECT_VERSION})

if(NOT PROJECT_IS_TOP_LEVEL AND NOT REPOTXN_INSTALL)
  set_target_properties(repotxn_capi repotxn_c PROPERTIES EXCLUDE_FROM_ALL ON)
endif()
